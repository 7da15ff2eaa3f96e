package base

import (
	"context"
	"io"

	"millrace/meta/config"
)

// App is the environment in which a command line runs. cli.Main fills it in from the process; tests build their own.
type App struct {
	Args     []string // without the program's name
	In       io.Reader
	Out, Err io.Writer
	Environ  []string // NAME=VALUE
	Version  string
	// Terminal reports whether Err is a terminal. If so, progress is shown and logs are plain text.
	Terminal bool
	// InTerminal and OutTerminal report whether In and Out are terminals.
	InTerminal, OutTerminal bool
	// Context cancels the command. If it is nil, context.Background is used.
	Context context.Context

	HeapLimit config.Setting // The default of config.MemoryLimit; empty if the process has no limit.
}

// EnvironKey is the key of App.Environ in a command's context.
type EnvironKey struct{}

package config

import (
	"fmt"
	"io"
)

const hidden = "[hidden]"

// Secret is a password, key or token. It shows as [hidden] in fmt, slog and JSON. Keep it in exported fields: fmt calls
// no methods of unexported ones.
type Secret string

// Reveal returns the value itself.
func (s Secret) Reveal() string { return string(s) }

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

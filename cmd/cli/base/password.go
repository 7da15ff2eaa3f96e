package base

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"millrace/internal/textfile"
)

// PasswordBytesMax limits the length of a password.
const PasswordBytesMax = 1024

// ReadPassword reads a password from a file, the terminal or standard input. It is never an argument, which other users could
// read.
func (a *App) ReadPassword(file string) (string, error) {
	var text []byte
	var err error
	if terminal, ok := a.In.(*os.File); file != "" {
		text, err = textfile.Read(file, PasswordBytesMax)
	} else if ok && a.InTerminal {
		text, err = a.askPassword(terminal)
	} else {
		text, err = io.ReadAll(io.LimitReader(textfile.NewReader(a.In), PasswordBytesMax+1))
	}
	if err != nil {
		return "", fmt.Errorf("password: %w", err)
	}
	password, ok := ParsePassword(text)
	if !ok {
		return "", Usagef("the password must be one line of 1 to %d bytes: type it, pipe it in, or use --password-file", PasswordBytesMax)
	}
	return password, nil
}

// ParsePassword drops the line end, and reports whether a password of one line remains.
func ParsePassword(text []byte) (string, bool) {
	password := strings.TrimRight(string(text), "\r\n")
	return password, password != "" && len(text) <= PasswordBytesMax && !strings.ContainsAny(password, "\r\n\x00")
}

// askPassword prompts twice for a password. It uses raw mode, in which Ctrl-C is ordinary input and so cannot leave the
// terminal with echo turned off.
func (a *App) askPassword(in *os.File) ([]byte, error) {
	state, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return nil, err
	}
	defer term.Restore(int(in.Fd()), state)
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, a.Err}, "")
	var typed [2]string
	for i, prompt := range []string{"Password: ", "Again: "} {
		typed[i], err = terminal.ReadPassword(prompt)
		if err != nil {
			return nil, errors.New("interrupted")
		}
	}
	if typed[0] != typed[1] {
		return nil, errors.New("the two entries differ; nothing was changed")
	}
	return []byte(typed[0]), nil
}

package config

import (
	"fmt"
	"io"
	"maps"
	"slices"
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

// Format implements fmt.Formatter, so that printing the settings shows no secret.
func (b Broker) Format(f fmt.State, _ rune) {
	for _, row := range b.Rows(nil) {
		if _, set := b.settings[row.Name]; set {
			fmt.Fprintf(f, "%s=%q ", row.Name, row.Value)
		}
	}
}

// Exposed returns, in order, the names of the secrets that were given on the command line.
func (b *Broker) Exposed() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.settings)), func(name string) bool {
		s := b.settings[name]
		d := BrokerDefinition(name)
		return s.Origin != "--set" || s.Value == "" || d == nil || !d.Sensitive
	})
}

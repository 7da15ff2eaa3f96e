// Package base has what all commands share: their environment, usage errors, the parsing of arguments, and output. It
// connects to no broker; package remote does.
package base

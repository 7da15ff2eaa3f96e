// Package doctor checks the host, settings, peers and object store of a broker, and reports each problem with the command that
// fixes it. It makes no lasting changes.
package doctor

// Package doctor looks at the host that a broker is to run on, and at its peers, and says what is in the way, each with the
// command that repairs it. It leaves everything as it was.
package doctor

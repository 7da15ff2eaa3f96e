// Package cli is the command line of millrace, with one file per command. Results go to standard output, everything else to
// standard error. The exit code is 0 on success, 1 on failure, and 2 if the command line or the settings are invalid. Every
// listing has --json.
package cli

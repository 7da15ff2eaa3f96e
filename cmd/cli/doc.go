// Package cli is the command line of millrace. Results go to standard output, everything else to standard error. The exit code is
// 0 on success, 1 on failure, and 2 if the command line or the settings are invalid. Every listing has --json.
//
// root.go lists the commands. One that stands alone is a package whose name ends in cmd. Those that share their views of topics,
// groups, transactions and the cluster are files here, named after the command. All build on the packages base and remote.
//
// Tests that run a whole command line are here, whichever package has the command, so that one test binary serves as their broker.
package cli

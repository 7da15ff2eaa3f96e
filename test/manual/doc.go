// Package manual checks that the pages under docs describe the program as it is built, and keep their budget of words. For make docs,
// it also writes their generated parts. These tests have a package of their own because go test runs a whole package again when a
// file that it has read changes.
package manual

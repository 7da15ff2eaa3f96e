// Package settings gathers the static settings of a broker from the command line, the environment and a properties file, in
// this order of precedence, and passes them to meta/config, which interprets them. No other package reads settings from these
// three sources.
package settings

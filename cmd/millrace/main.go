// Command millrace is a Kafka-wire-compatible broker and its tools.
package main

import (
	"os"

	"millrace/cmd/cli"
)

// version is the number of this release. The Makefile reads it for the packages, the image and the chart. It is a variable, so that
// the linker can give a build another name.
var version = "0.12.0"

func main() {
	os.Exit(cli.Main(version))
}

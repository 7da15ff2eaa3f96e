// Command gen writes the request layouts. Field order, versions, nullability and tags come from the definitions that kmsg
// is generated from, in the franz-go module. Types come from kmsg itself, and the two must agree.
package main

import (
	"fmt"
	"os"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: gen FILE")
		os.Exit(2)
	}
	source, err := generate()
	if err == nil {
		err = os.WriteFile(os.Args[1], source, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

func generate() ([]byte, error) {
	text, err := readDefinitions()
	if err != nil {
		return nil, err
	}
	return emit(parseDefinitions(text))
}

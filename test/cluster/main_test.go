package cluster

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if run := flag.Lookup("test.run").Value; testing.Short() && run.String() == "" {
		run.Set("^TestSmoke$")
	}
	m.Run()
}

// Command goclient runs franz-go or sarama, as its first argument says. secure/doc.go describes the other arguments.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
)

const (
	perRound = 10
	pause    = 200 * time.Millisecond
)

type options struct {
	addr, name, mechanism, secret string
	rounds                        int
	tls                           *tls.Config
}

func main() {
	if len(os.Args) != 9 {
		check(errors.New("usage: goclient franz-go|sarama ADDR NAME ROUNDS CA KEYSTORE MECHANISM SECRET"))
	}
	args := os.Args[2:]
	rounds, err := strconv.Atoi(args[2])
	check(err)
	o := options{addr: args[0], name: args[1], rounds: rounds, mechanism: args[5], secret: args[6],
		tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	ca, err := os.ReadFile(args[3])
	check(err)
	o.tls.RootCAs.AppendCertsFromPEM(ca)
	if keystore := args[4]; keystore != "" {
		pair, err := tls.LoadX509KeyPair(keystore, keystore)
		check(err)
		o.tls.Certificates = []tls.Certificate{pair}
	}
	if os.Args[1] == "sarama" {
		runSarama(o)
	} else {
		runFranz(o)
	}
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

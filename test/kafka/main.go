// Command kafka runs Apache Kafka's own integration tests, from its published test jars, against millrace processes.
//
// classes.txt lists the test classes, and expected.txt the cases that fail, with their reasons. Each worker is a JVM in which an
// agent, from the folder harness, replaces Kafka's broker classes. docs/contributing/testing.md says how to use it.
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

//go:embed classes.txt
var classesText string

//go:embed expected.txt
var expectedText string

type options struct {
	program string // the millrace to test; empty for Apache Kafka's own brokers
	out     string
	workers int
	tries   int
	resume  bool
	limit   time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.program, "millrace", "bin/millrace", "the `program` to test")
	kafka := flag.Bool("kafka", false, "test Apache Kafka's own brokers, on which no case is expected to fail")
	flag.StringVar(&o.out, "out", "tmp/kafka-tests", "the `directory` for the results and the log of each class")
	flag.IntVar(&o.workers, "workers", 4, "how many classes run at once; most of their time is waiting")
	flag.IntVar(&o.tries, "tries", 2, "how often a method runs at most, until it does what is expected")
	flag.BoolVar(&o.resume, "resume", false, "keep the results of earlier runs, as far as they are the expected ones")
	flag.DurationVar(&o.limit, "limit", 5*time.Minute, "the time after which a case counts as hanging")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: make test-kafka ARGS='[OPTION...] [short | VERSION | [VERSION/]CLASS[#METHOD]]...'\n"+
			"CLASS is a name without its package. It and METHOD may contain *.")
		flag.PrintDefaults()
	}
	flag.Parse()
	if *kafka {
		o.program, o.out = "", filepath.Join(o.out, "apache-kafka")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, args []string) error {
	if o.workers < 1 {
		return errors.New("-workers must be at least 1")
	}
	all, err := parseClasses(classesText)
	if err != nil {
		return err
	}
	classes, err := selectClasses(all, args)
	if err != nil {
		return err
	}
	var expected expectations
	if o.program != "" {
		if expected, err = parseExpectations(expectedText); err != nil {
			return err
		}
		if _, err := os.Stat(o.program); err != nil {
			return err
		}
	}
	r := &runner{options: o, expected: expected}
	results, err := r.runAll(ctx, classes)
	if err != nil {
		return err
	}
	v := judge(results, expected)
	v.print(os.Stdout)
	fmt.Println("The logs are in", o.out)
	if len(v.problems) > 0 {
		return fmt.Errorf("%d results are not as test/kafka/expected.txt says", len(v.problems))
	}
	return nil
}

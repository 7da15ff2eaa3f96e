// Package lines has the arguments, input and output of the routine's Go clients. routine/doc.go says what they mean.
package lines

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Arguments are those of the command line.
type Arguments struct {
	Addrs      []string
	Name       string
	Idempotent bool
	Group      string
	Topics     []string
}

// Record is a record to send.
type Record struct {
	Topic      string
	Partition  int32
	Key, Value []byte
}

// Run calls the function that the command line names. The context of consume ends with the input.
func Run(produce func(Arguments), consume func(context.Context, Arguments)) {
	args := Arguments{Addrs: strings.Split(os.Args[2], ","), Name: os.Args[3]}
	if os.Args[1] == "produce" {
		args.Idempotent = slices.Contains(os.Args[4:], "idempotent")
		produce(args)
		return
	}

	args.Group = os.Args[4]
	args.Topics = os.Args[5:]
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	consume(ctx, args)
}

// Sends returns the records of each line of the input.
func Sends() iter.Seq[[]Record] {
	return func(yield func([]Record) bool) {
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			var records []Record
			for words := range slices.Chunk(strings.Fields(input.Text()), 4) {
				records = append(records, Record{words[0], int32(Must(strconv.Atoi(words[1]))), []byte(words[2]), []byte(words[3])})
			}
			if !yield(records) {
				return
			}
		}
	}
}

// Outcome prints what became of a record that was sent.
func Outcome(value []byte, err error) {
	if err != nil {
		fmt.Printf("failed %s %q\n", value, err)
	} else {
		fmt.Printf("ok %s\n", value)
	}
}

// Received prints a record that was read.
func Received(topic string, partition int32, offset int64, value []byte) {
	fmt.Printf("record %s %d %d %s\n", topic, partition, offset, value)
}

// Must ends the program at an error.
func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

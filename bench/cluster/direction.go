package main

import (
	"slices"
	"strings"

	"millrace/bench"
	"millrace/bench/internal/figures"
)

// directionOf returns which values of a figure are better. Its name says that, since it ends with its unit. A share or a count has no
// such unit, and is listed by what it counts.
func directionOf(figure string) figures.Direction {
	endsWith := func(ends ...string) bool {
		return slices.ContainsFunc(ends, func(end string) bool { return strings.HasSuffix(figure, end) })
	}
	switch {
	case endsWith("MB/s", "records/s", "per second"), strings.HasPrefix(figure, "transactions/s"),
		endsWith(bench.SlowestReaderShare+", %", bench.LeastProducerShare+", %", bench.RateReached+", %"):
		return figures.More

	case endsWith(", s", ", ms", ", us", "us each", "us a record", "s/GB", "cores"),
		endsWith("bytes a record", bench.UnitBytes, "to a follower per record", ", MiB", ", MB"),
		endsWith("errors", "failures", bench.MostProducerShare+", %"):
		return figures.Less

	case endsWith(bench.ExtraBatch, bench.ExtraCalls, "from a producer per record", "fetches per GB", "checkpoints of each replica"),
		endsWith("% of the nodes' CPU", "through io_uring, %", "from the tail cache, %"):
		return figures.Neither
	}
	return figures.Unknown
}

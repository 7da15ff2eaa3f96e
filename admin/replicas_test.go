package admin

import "testing"

func TestTopicSumsDifferIfOtherPartitionsAreMissing(t *testing.T) {
	missing := func(partitions int, counted ...int) topicSum {
		var sum topicSum
		for _, i := range counted {
			sum.add(topicSum{Partitions: 1, Fingerprint: partitionHash(i)})
		}
		return sum.missing(partitions)
	}
	if missing(3, 0, 1, 2) != missing(4, 3, 2, 1, 0) {
		t.Error("a new partition costs the rate")
	}
	if missing(3, 0, 1, 2) == missing(3, 0, 1, 1) || missing(4, 0, 3) == missing(4, 1, 2) {
		t.Error("sums of different partitions are compared")
	}
}

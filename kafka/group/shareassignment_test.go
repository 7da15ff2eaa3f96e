package group

import "testing"

func TestW51PartitionAddedWhileNobodyCoordinates(t *testing.T) {
	s := newSharing(t)
	s.beat("a", 0, nil)
	s.beat("a", -1, nil)
	s.topic.partitions++
	s.restart()
	s.apply()
	s.wantStarts("-1@1 -1@2 0@3 ")
}

package errcode

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Name returns the name that Kafka gives to an error code, or its number if none is known.
func Name(code int16) string {
	if code == NotLeaderOrFollower { // kerr has the name that Kafka gave up in 2.6.
		return "NOT_LEADER_OR_FOLLOWER"
	}
	if err := kerr.TypedErrorForCode(code); err != nil && err.Code == code {
		return err.Message
	}
	return strconv.Itoa(int(code))
}

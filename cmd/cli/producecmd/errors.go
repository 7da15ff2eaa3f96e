package producecmd

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// complaint remembers the broker's last error for a produce request. The client retries most errors and finally reports only a
// timeout. The underlying error appears only in its log, so complaint acts as the client's logger. It is safe for concurrent
// use.
type complaint struct {
	last     atomic.Pointer[error]
	messages sync.Map // The broker's latest error message for each error code; see tap.
}

// explain is the function of that name with the broker's own message, if it gave one.
func (c *complaint) explain(topic string, err error) error {
	refused := new(kerr.Error)
	if !errors.As(err, &refused) {
		return remote.Explain(topic, err)
	}
	message, ok := c.messages.Load(refused.Code)
	switch {
	case !ok:
		return remote.Explain(topic, err)
	case refused == kerr.NotEnoughReplicas: // It has several causes, so the usual hint may be wrong.
		return &remote.HintedError{Text: fmt.Sprintf("topic %s: %s; %s", topic, base.Brief(err), message), Err: err}
	}
	return fmt.Errorf("%w (the broker says: %s)", remote.Explain(topic, err), message)
}

// reason returns the cause of a produce timeout, or kgo.ErrRecordTimeout if the broker gave none.
func (c *complaint) reason() error {
	if last := c.last.Load(); last != nil {
		return *last
	}
	return kgo.ErrRecordTimeout
}

// OnBrokerE2E records a connection error during a produce request.
func (c *complaint) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if key != int16(kmsg.Produce) {
		return
	}
	if err := e2e.Err(); err != nil {
		err = fmt.Errorf("%w: %w", remote.ErrConnectionLost, err)
		c.last.Store(&err)
	}
}

// Level requests debug logging, at which the client logs each produce request.
func (c *complaint) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// retried finds the code in a line like "topic[0{retrying@-1,1(KAFKA_STORAGE_ERROR: Disk error...)}".
var retried = regexp.MustCompile(`\{retrying@-?[0-9]+,[0-9]+\(([A-Z_]+)`)

// Log records the error that made the client retry.
func (c *complaint) Log(_ kgo.LogLevel, message string, pairs ...any) {
	if message != "produced" {
		return
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		if text, ok := pairs[i+1].(string); ok && pairs[i] == "to" {
			c.answered(text)
		}
	}
}

func (c *complaint) answered(text string) {
	if found := retried.FindStringSubmatch(text); found != nil {
		if err := protocolError(found[1]); err != nil {
			c.last.Store(&err)
			return
		}
	}
	if !strings.Contains(text, "skipped") {
		c.last.Store(nil)
	}
}

// protocolError returns the Kafka error with the given name, or nil if there is none.
func protocolError(name string) error {
	const codesMax = 1000
	for code := range int16(codesMax) {
		if err := kerr.TypedErrorForCode(code); err != nil && err.Message == name {
			return err
		}
	}
	return nil
}

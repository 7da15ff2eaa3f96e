package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta/config"
)

func TestLevelsOfLoggers(t *testing.T) {
	const loggers = kmsg.ConfigResourceTypeBrokerLogger
	h := newHandlerTest(t)
	levels, err := config.ParseLogLevels("warn,engine=debug")
	if err != nil {
		t.Fatal(err)
	}
	h.s.o.LogLevels.Store(&levels)
	f := func(want int16, described string, ops ...configOp) {
		t.Helper()
		equal(h, "code", h.increment(loggers, "1", false, ops...), want)
		equal(h, "levels", h.described(4, loggers, "1", "root", "engine", "kafka"), described)
	}
	const before = "root=WARN 6 \nengine=DEBUG 6 \nkafka=WARN 6 \n"
	f(0, before)
	f(errcode.InvalidConfig, before, configOp{"kafka", 0, "TRACE"}, configOp{"kafka.server", 0, "INFO"})
	f(errcode.InvalidConfig, before, configOp{"kafka", 0, "debug"})
	f(errcode.InvalidConfig, before, configOp{"", 0, "INFO"})
	f(errcode.InvalidRequest, before, configOp{"kafka", 0, "NULL"})
	f(errcode.InvalidRequest, before, configOp{"kafka", 2, "INFO"})
	f(errcode.InvalidRequest, before, configOp{"kafka", 3, "INFO"})
	f(errcode.InvalidRequest, before, configOp{"root", 1, "NULL"})
	f(0, "root=ERROR 6 \nengine=ERROR 6 \nkafka=TRACE 6 \n", configOp{"root", 0, "ERROR"},
		configOp{"engine", 1, "NULL"}, configOp{"kafka", 0, "TRACE"})
	f(0, "root=FATAL 6 \nengine=INFO 6 \nkafka=FATAL 6 \n", configOp{"root", 0, "FATAL"}, configOp{"engine", 0, "INFO"},
		configOp{"kafka", 1, "NULL"})
	equal(h, "only checked", h.increment(loggers, "1", true, configOp{"kafka", 0, "INFO"}), 0)
	equal(h, "after a check", h.described(4, loggers, "1", "kafka"), "kafka=FATAL 6 \n")
	equal(h, "another broker", h.increment(loggers, "2", false, configOp{"kafka", 0, "INFO"}), errcode.InvalidRequest)
	equal(h, "no broker", h.increment(loggers, "", false, configOp{"kafka", 0, "INFO"}), errcode.InvalidRequest)
	equal(h, "of another broker", h.described(4, loggers, "2"), "code INVALID_REQUEST")
	equal(h, "replaced", h.replace(loggers, "1", "kafka", "INFO"), errcode.InvalidRequest)
}

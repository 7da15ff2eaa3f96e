package operations

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestLevelsOfLoggers changes a component's log level as kafka-configs.sh does. The level remains until the setting itself
// changes.
func TestLevelsOfLoggers(t *testing.T) {
	b := bt.Start(t, nil)
	if bt.Outside() != "" {
		t.Skip("the log of a broker from outside is not here")
	}
	c := bt.Dial(t, b.Addr)
	level := func(component string) string {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBrokerLogger, "1", []string{component}
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = append(req.Resources, r)
		out := c.Request(req, 4).(*kmsg.DescribeConfigsResponse).Resources[0]
		if out.ErrorCode != 0 || len(out.Configs) != 1 {
			t.Fatalf("level of %s: %+v", component, out)
		}
		return *out.Configs[0].Value
	}
	bt.Want(t, "level at first", level("netio"), "INFO")
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBrokerLogger, "1"
	r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "netio", Value: kmsg.StringPtr("DEBUG")})
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	bt.Want(t, "code of the change", c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, bt.ErrNone)
	bad := bt.Dial(t, b.Addr)
	bad.SendFrame([]byte{0xff, 0, 0, 0})
	bad.MustClose()
	bt.Eventually(t, "a closed connection to be logged", func() bool {
		return strings.Contains(b.LogTail(1<<20), `"msg":"closing connection","component":"netio"`)
	})
	code, message := c.SetBrokerConfigs(false, map[string]string{"millrace.log.slow.request.ms": "5000"})
	bt.Want(t, "code of another change "+message, code, bt.ErrNone)
	bt.Want(t, "level after another change", level("netio"), "DEBUG")
	code, message = c.SetBrokerConfigs(false, map[string]string{"millrace.log.level": "warn,engine=debug"})
	bt.Want(t, "code of a change of the setting "+message, code, bt.ErrNone)
	bt.Want(t, "level after a change of the setting", level("netio")+" "+level("engine"), "WARN DEBUG")
}

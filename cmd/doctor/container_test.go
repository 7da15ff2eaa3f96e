package doctor

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"millrace/meta/config"
)

func TestRepairsFitAContainer(t *testing.T) {
	h, files := healthy()
	h.InContainer, h.UID, files["/proc/sys/vm/max_map_count"] = true, 65532, "100"
	h.Directories[0].Path, h.Directories[0].Probe.Err = "/d", os.ErrPermission
	found := fmt.Sprint(Check(h))
	for _, want := range []string{"named volume at /d, or on the host run `chown -R 65532`", "on the container's host: sysctl"} {
		if !strings.Contains(found, want) {
			t.Errorf("no %q in %s", want, found)
		}
	}
}

func TestNewKernelIsNotBlamedForAHiddenCall(t *testing.T) {
	h, _ := healthy()
	h.InContainer, h.Kernel, h.Directories[0].Probe.Cachestat = true, "7.3.0", false
	if found := fmt.Sprint(Check(h)); strings.Contains(found, "install a kernel") || !strings.Contains(found, "seccomp") {
		t.Error(found)
	}
}

func TestRootDirectoryIsNotGivenAway(t *testing.T) {
	h, _ := healthy()
	h.Directories[0].Path, h.Directories[0].Probe.Err = "/", os.ErrPermission
	if found := fmt.Sprint(Check(h)); strings.Contains(found, "chown") || !strings.Contains(found, "--data-dir") {
		t.Error(found)
	}
}

func TestReach(t *testing.T) {
	f := func(want string, b config.Broker) {
		t.Helper()
		if got := fmt.Sprint(Reach(&b)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	local, named := config.Listener{AdvertisedHost: "localhost", Port: 9092}, config.Listener{AdvertisedHost: "broker"}
	f("--advertise HOST:9092", config.Broker{Listeners: []config.Listener{local}})
	f("[]", config.Broker{Listeners: []config.Listener{local, named}, AdminListen: "0.0.0.0:9644"})
	f("MILLRACE_ADMIN_TOKEN", config.Broker{Listeners: []config.Listener{named}, AdminListen: "127.0.0.1:9644"})
	f("LISTEN=0.0.0.0:9644", config.Broker{Listeners: []config.Listener{named}, AdminListen: "127.0.0.1:9644", AdminLogin: true})
	named.Protocol = "SASL_SSL"
	f("https://0.0.0.0:9644", config.Broker{Listeners: []config.Listener{named}, AdminListen: "127.0.0.1:9644", AdminLogin: true})
}

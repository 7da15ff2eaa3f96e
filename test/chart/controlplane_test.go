package chart

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/access/certs/certstest"
)

// These addresses exist only in the network namespace that run.sh creates.
const (
	gateway      = "10.77.0.1"
	serviceRange = "10.78.0.0/24"
	hostCount    = 4
	patience     = 5 * time.Minute
)

var errNotFound = errors.New("not found")

func hostAddress(name string) string { return "10.77.0.1" + strings.TrimPrefix(name, "host") }

// kube is a control plane with its stand-ins, which run until the test ends.
type kube struct {
	t        *testing.T
	dir      string
	ca       *certstest.CA
	http     *http.Client
	token    string
	routines sync.WaitGroup
}

func startKube(t *testing.T) *kube {
	k := &kube{t: t, dir: t.TempDir(), ca: certstest.New(t), token: rand.Text()}
	k.http = &http.Client{Transport: &http.Transport{TLSClientConfig: k.ca.ClientConfig(), MaxIdleConnsPerHost: 16}, Timeout: time.Minute}
	t.Cleanup(k.routines.Wait)
	must(t, run("ip link add pods type bridge", "ip address add "+gateway+"/16 dev pods", "ip link set pods up",
		"ip route add local "+serviceRange+" dev lo"))
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	pair := k.ca.Keystore(k.ca.Issue(pkix.Name{CommonName: "kubernetes"}, 24*time.Hour, gateway, "localhost"))
	must(t, os.WriteFile(k.dir+"/tokens", []byte(k.token+",admin,admin,system:masters\n"), 0o600))
	k.daemon("etcd", "--unsafe-no-fsync", "--data-dir="+k.dir+"/etcd")
	k.daemon("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+gateway, "--advertise-address="+gateway,
		"--tls-cert-file="+pair, "--tls-private-key-file="+pair, "--token-auth-file="+k.dir+"/tokens", "--authorization-mode=RBAC",
		"--service-account-key-file="+pair, "--service-account-signing-key-file="+pair, "--service-account-issuer=https://"+gateway,
		"--service-cluster-ip-range="+serviceRange, "--endpoint-reconciler-type=none", "--kubelet-preferred-address-types=InternalIP",
		"--disable-admission-plugins=TaintNodesByCondition")
	await(t, "the API server is ready", func() bool { return k.call("GET", "/readyz", "", nil) == nil })
	shared := []string{"--kubeconfig=" + k.config("default"), "--leader-elect=false", "--secure-port=0"}
	k.daemon("kube-scheduler", shared...)
	k.daemon("kube-controller-manager", append(shared, "--root-ca-file="+k.ca.File, "--controllers=statefulset,job,disruption,"+
		"serviceaccount,root-ca-cert-publisher,endpointslice,garbagecollector,persistentvolume-binder,pvc-protection,resourcequota")...)
	for i := range hostCount {
		k.addHost(fmt.Sprint("host", i), fmt.Sprint("zone", i%3))
	}
	for i := range 40 {
		must(t, k.call("POST", "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata": {"name": "disk%d"},
			"spec": {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}}`, i), nil))
	}
	k.startNetwork()
	k.startKubelet()
	return k
}

func (k *kube) addHost(name, zone string) {
	must(k.t, run("ip address add "+hostAddress(name)+"/16 dev pods"))
	must(k.t, k.call("POST", "/api/v1/nodes", fmt.Sprintf(`{
		"metadata": {"name": %q, "labels": {"kubernetes.io/hostname": %[1]q, "topology.kubernetes.io/zone": %q}},
		"status": {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "100"}, "conditions": [{"type": "Ready", "status": "True"}],
			"addresses": [{"type": "InternalIP", "address": %q}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}}`,
		name, zone, hostAddress(name)), nil))
}

// config writes a kubeconfig for a namespace and returns its path.
func (k *kube) config(namespace string) string {
	path := filepath.Join(k.dir, namespace+".kubeconfig")
	must(k.t, os.WriteFile(path, fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": "https://%s:6443", "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": %q}}]}`,
		gateway, k.ca.File, k.token, namespace), 0o600))
	return path
}

func (k *kube) daemon(program string, args ...string) {
	cmd := exec.CommandContext(k.t.Context(), program, args...)
	k.routines.Go(func() {
		if out, err := cmd.CombinedOutput(); k.t.Context().Err() == nil {
			k.t.Errorf("%s ended: %v\n%s", program, err, tail(string(out)))
		}
	})
}

// every repeats a step of a stand-in until the test ends.
func (k *kube) every(interval time.Duration, step func() error) {
	k.routines.Go(func() {
		for pause(k.t.Context(), interval) {
			k.report(step())
		}
	})
}

func (k *kube) report(err error) {
	if err != nil && k.t.Context().Err() == nil {
		k.t.Error(err)
	}
}

func (k *kube) call(method, path, body string, into any) error {
	request, err := http.NewRequestWithContext(k.t.Context(), method, "https://"+gateway+":6443"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+k.token)
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := k.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", path, errNotFound)
	case err != nil || response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %w", method, path, cmp.Or(err, errors.New(string(text))))
	case into == nil:
		return nil
	}
	return json.Unmarshal(text, into)
}

func (k *kube) list(path string) ([]object, error) {
	var list struct{ Items []object }
	err := k.call("GET", path, "", &list)
	return list.Items, err
}

// run runs command lines whose arguments hold no spaces.
func run(lines ...string) error {
	for _, line := range lines {
		args := strings.Fields(line)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func tail(text string) string { return text[max(0, len(text)-3000):] }

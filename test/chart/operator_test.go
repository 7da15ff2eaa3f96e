package chart

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/clientconfig"
	bt "millrace/test/brokertest"
)

// execByPodman serves `kubectl exec [-i] POD [-c CONTAINER] -- COMMAND`, for which the API server would need a real kubelet.
const execByPodman = `kubectl() {
	if [ "$1 $2" = "-n $NAMESPACE" ]; then shift 2; fi
	if [ "$1" != exec ]; then command kubectl "$@"; return; fi
	if [ "$2" = -i ]; then shift; fi
	local pod=$2 container=millrace
	if [ "$3" = -c ]; then container=$4; shift 2; fi
	shift 3
	podman exec -i "${NAMESPACE}_${pod}_$container" "$@"
}
`

// operator types commands in a directory and a namespace of its own.
type operator struct {
	*testing.T
	kube           *kube
	namespace, dir string
	docs           string // the directory of the guides that it follows
	environ        []string
}

func (k *kube) operate(t *testing.T, namespace string) operator {
	root, err := filepath.Abs("../..")
	must(t, err)
	o := operator{t, k, namespace, t.TempDir(), root + "/docs",
		append(os.Environ(), "KUBECONFIG="+k.config(namespace), "NAMESPACE="+namespace, "PATH="+root+"/bin:"+os.Getenv("PATH"))}
	o.sh("mkdir -p packaging/helm; cp -r " + root + `/packaging/helm/millrace packaging/helm
		kubectl create namespace $NAMESPACE; kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted`)
	t.Cleanup(func() {
		logs, _ := filepath.Glob(k.logFile(namespace, "*", "*"))
		for _, path := range logs {
			if text, _ := os.ReadFile(path); t.Failed() {
				t.Logf("%s:\n%s", filepath.Base(path), tail(string(text)))
			}
		}
		o.try("kubectl get pods -o wide; helm uninstall millrace --ignore-not-found")
	})
	return o
}

func (o operator) try(script string) (string, error) {
	o.Helper()
	ctx, cancel := context.WithTimeout(o.kube.t.Context(), 2*patience)
	defer cancel()
	cmd, began := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", execByPodman+script), time.Now()
	cmd.Dir, cmd.Env, cmd.WaitDelay = o.dir, o.environ, time.Second
	out, err := cmd.CombinedOutput()
	o.Logf("%.0f s: %s\n%s", time.Since(began).Seconds(), script, tail(string(out)))
	return strings.Join(strings.Fields(string(out)), " "), err
}

// sh runs a script that must succeed and print the texts. It returns the output, with runs of white space as one space.
func (o operator) sh(script string, texts ...string) string {
	o.Helper()
	out, err := o.try(script)
	must(o, err)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			o.Fatalf("the output lacks %q", text)
		}
	}
	return out
}

func (o operator) refused(script, text string) {
	o.Helper()
	if out, err := o.try(script); err == nil || !strings.Contains(out, text) {
		o.Fatalf("want a failure with %q, got %v", text, err)
	}
}

func (o operator) until(script string) {
	o.Helper()
	o.sh("for i in $(seq 150); do { " + script + "; } >/dev/null 2>&1 && exit; sleep 1; done; " + script)
}

// guide returns the sh blocks under a heading of docs/kubernetes*.md, with the operator's namespace in the host names.
func (o operator) guide(heading string) (blocks []string) {
	paths, err := filepath.Glob(o.docs + "/kubernetes*.md")
	must(o, err)
	pages := ""
	for _, path := range paths {
		page, err := os.ReadFile(path)
		must(o, err)
		pages += string(page)
	}
	_, section, _ := strings.Cut(pages, "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, strings.ReplaceAll(match[1], ".kafka.svc.", "."+o.namespace+".svc."))
	}
	if blocks == nil {
		o.Fatalf("the guide has no commands under %q", heading)
	}
	return blocks
}

func (o operator) follow(heading string) {
	o.Helper()
	for _, block := range o.guide(heading) {
		o.sh(block)
	}
}

// followNotes runs the commands that the release's notes print for a first client, which must get its record back.
func (o operator) followNotes() {
	o.Helper()
	o.sh(`helm get notes millrace | sed -n '/^Give a first client/,/^Open the admin page/s/^  //p' > first-client.sh
		. ./first-client.sh | tail -1`, "hello")
}

// startLoad starts the Java clients and returns once the group reads. The returned function ends them and checks their records.
func (o operator) startLoad() (verify func()) {
	source, err := filepath.Abs("testdata/Load.java")
	must(o, err)
	cmd := exec.CommandContext(o.Context(), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF",
		"-cp", os.Getenv("MILLRACE_CLIENTS_CACHE")+"/java/lib/*", source, "shop.properties")
	cmd.Dir, cmd.Stderr = o.dir, os.Stderr
	in, _ := cmd.StdinPipe()
	pipe, _ := cmd.StdoutPipe()
	must(o, cmd.Start())
	out := bufio.NewReader(pipe)
	if line, _ := out.ReadString('\n'); line != "reading\n" {
		o.Fatalf("the Java clients do not start: %s", line)
	}
	return func() {
		in.Close()
		rest, _ := io.ReadAll(out)
		o.Logf("Java: %s", tail(string(rest)))
		must(o, cmd.Wait())

		// The group read each record as it came, so it would not notice a later loss.
		sent, _, _ := strings.Cut(string(rest), " records sent")
		bt.Want(o.T, "records that are still there", o.sh("millrace consume orders --client-config shop.properties | wc -l"), sent)
	}
}

// watchISRs samples the ISRs of the topic orders. The returned function checks that none had fewer than two replicas.
func (o operator) watchISRs() (verify func()) {
	access, err := clientconfig.Load(o.dir+"/shop.properties", nil)
	must(o, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(access.Brokers...), kgo.DialTLSConfig(access.TLS), kgo.SASL(access.SASL))
	must(o, err)
	o.Cleanup(client.Close)
	ctx, stop := context.WithCancel(o.Context())
	done := make(chan map[int]int, 1)
	go func() {
		samples := map[int]int{} // by the size of the smallest ISR
		for pause(ctx, 20*time.Millisecond) {
			bounded, cancel := context.WithTimeout(ctx, time.Second)
			m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(bounded, client)
			if cancel(); err == nil && len(m.Topics[0].Partitions) > 0 {
				smallest := 3
				for _, p := range m.Topics[0].Partitions {
					smallest = min(smallest, len(p.ISR))
				}
				samples[smallest]++
			}
		}
		done <- samples
	}()
	return func() {
		stop()
		samples := <-done
		o.Log("samples by the smallest ISR:", samples)
		if samples[0]+samples[1] > 0 || samples[2] == 0 {
			o.Error("an ISR was below the minimum, or no restart was seen")
		}
	}
}

// servesOwnCertificate waits until every node presents the certificate in tls.crt.
func (o operator) servesOwnCertificate() {
	for i := range 3 {
		o.until(fmt.Sprintf(`[ "$(openssl s_client -connect millrace-%d.millrace-nodes.$NAMESPACE.svc.cluster.local:9092 </dev/null |
			openssl x509 -noout -serial)" = "$(openssl x509 -in tls.crt -noout -serial)" ]`, i))
	}
}

package cluster

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"millrace/test/brokertest"
)

type podSpec struct {
	Containers []struct {
		Args []string
		Env  []struct{ Name, Value string }
	}
}

func TestKubernetesManifestParses(t *testing.T) {
	t.Parallel()
	manifest, err := os.ReadFile("../../cmd/millrace/kubernetes.yaml")
	binary, failed := brokertest.Binary()
	if err := cmp.Or(err, failed); err != nil {
		t.Fatal(err)
	}
	var object struct {
		Spec struct{ Template struct{ Spec podSpec } }
	}
	for document := range strings.SplitSeq(string(manifest), "\n---\n") {
		if err := yaml.Unmarshal([]byte(document), &object); err != nil {
			t.Fatal(err)
		}
	}
	container, cmd := object.Spec.Template.Spec.Containers[0], exec.Command(binary)
	injected := map[string]string{"POD": "millrace-1", "NAMESPACE": "shop", "MILLRACE_ADMIN_TOKEN": strings.Repeat("5a", 16)}
	var variables []string
	for _, e := range container.Env {
		value := cmp.Or(strings.NewReplacer(variables...).Replace(e.Value), injected[e.Name])
		cmd.Env, variables = append(cmd.Env, e.Name+"="+value), append(variables, "$("+e.Name+")", value)
	}
	for _, arg := range append(container.Args, "--print-config", "--json") {
		cmd.Args = append(cmd.Args, strings.NewReplacer(variables...).Replace(arg))
	}
	out, err := cmd.CombinedOutput()
	const own = "millrace-1.millrace-nodes.shop.svc:9093"
	if text := string(out); err != nil || strings.Contains(text, "$(") ||
		!strings.Contains(text, ","+own+",") || !strings.Contains(text, "PEER://"+own) {
		t.Errorf("%v: %v\n%s", cmd.Args, err, out)
	}
}

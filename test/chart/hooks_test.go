package chart

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/cmd/cli"
	"millrace/cmd/cli/base"
	bt "millrace/test/brokertest"
)

func (r release) args(job string) string {
	return strings.Join(r.objects["Job/millrace-"+job].Spec.Template.Spec.Containers[0].Args, " ")
}

func TestScaleDownDependsOnNoPodsName(t *testing.T) {
	t.Parallel()
	args := render(t, "").args("move")
	bt.Want(t, "asks DNS", strings.Contains(args, "--if-resolves"), false)
	_, file, _ := strings.Cut(args, "--optional-unless=/etc/millrace/config/")
	for values, want := range map[string]bool{"replicas: 1": false, "replicas: 3": false, "replicas: 4": true} {
		_, found := render(t, values).objects["ConfigMap/millrace"].Data[file]
		bt.Want(t, "three are fewer than "+values, found, want)
	}
}

func TestScaleDownKeepsFreeWhatIsAsked(t *testing.T) {
	t.Parallel()
	bt.Want(t, "by default", strings.Contains(render(t, "").args("move"), "--keep-free"), false)
	bt.Want(t, "if set", strings.Contains(render(t, everything).args("move"), "--keep-free=5 "), true)
}

// The Job runs here on the ConfigMap of each earlier release, as under a tool that cannot look into the cluster.
func TestJobStopsTheUpgradeOfAnOpenRelease(t *testing.T) {
	t.Parallel()
	job := render(t, "").args("logins")
	f := func(earlier string, wantCode int) {
		t.Helper()
		dir := t.TempDir()
		if earlier != "" {
			for name, text := range render(t, earlier).objects["ConfigMap/millrace"].Data {
				must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
		}
		var out bytes.Buffer
		app := base.App{Args: strings.Fields(strings.ReplaceAll(job, "/etc/millrace/config", dir)), Out: &out, Err: &out}
		bt.Want(t, "exit code after "+earlier, cli.Run(&app), wantCode)
		bt.Want(t, "the value is named after "+earlier, strings.Contains(out.String(), "auth.enabled=false"), wantCode != 0)
	}
	f("", 0)
	f("{}", 0)
	f("tls: {secretName: pair}", 0)
	f("auth: {enabled: false}", 1)
	f("{auth: {enabled: false}, tls: {secretName: pair}}", 1)

	for _, values := range []string{"auth: {enabled: false}", "auth: {enabled: true}"} {
		bt.Want(t, "the Job with "+values, render(t, values).text["Job/millrace-logins"], "")
	}
}

func TestFilesCannotReplaceTheLogin(t *testing.T) {
	t.Parallel()
	for values, exact := range map[string]bool{"apply: {configMap: topics}": false, everything: true} {
		args := render(t, values).args("apply")
		bt.Want(t, "admin is protected", strings.Contains(args, " --protect-user=admin "), true)
		bt.Want(t, "--exact", strings.Contains(args, "--exact"), exact)
	}
}

func TestJobsTakeResourcesLabelsAndAnnotations(t *testing.T) {
	t.Parallel()
	const (
		hooks = "Job/millrace-secret Job/millrace-logins Job/millrace-move Job/millrace-remove Job/millrace-apply Pod/millrace-test"
		base  = "apply: {configMap: topics}\nracks: {enabled: true}\nresources: {limits: {cpu: 1500m}}\n"
		own   = `jobs: {resources: {limits: {cpu: 70m}}, labels: {sidecar.istio.io/inject: "false", app.kubernetes.io/component: broker},
  annotations: {note: "a: {{ b }}", helm.sh/hook-delete-policy: never}}`
	)
	plain, r := render(t, base), render(t, base+own)
	for name := range strings.FieldsSeq(hooks) {
		o := r.objects[name]
		labels, annotations := o.Metadata.Labels, o.Metadata.Annotations
		bt.Want(t, name+": policy", strings.HasPrefix(annotations["helm.sh/hook-delete-policy"], "before-hook-creation"), true)
		bt.Want(t, name, labels["sidecar.istio.io/inject"]+" "+annotations["note"], "false a: {{ b }}")
		if o.Kind == "Job" {
			labels, annotations = o.Spec.Template.Metadata.Labels, o.Spec.Template.Metadata.Annotations
		}
		bt.Want(t, name+": Pod", labels["sidecar.istio.io/inject"]+" "+annotations["note"], "false a: {{ b }}")
		bt.Want(t, name+": Services select it", labels["app.kubernetes.io/component"] == "broker", false)
		for _, c := range o.containers() {
			bt.Want(t, name+": "+c.Name, c.Resources.Limits.CPU, "70m")
		}
	}
	for name, o := range plain.objects {
		for _, c := range o.containers() {
			bt.Want(t, name+": "+c.Name+" lacks a limit", c.Resources.Limits.CPU == "" || c.Resources.Limits.Memory == "", false)
		}
	}
	bt.Want(t, "the brokers", r.text["StatefulSet/millrace"], plain.text["StatefulSet/millrace"])
}

func (o object) containers() []container {
	pod := o.Spec.Template.Spec
	return slices.Concat(o.Spec.InitContainers, o.Spec.Containers, pod.InitContainers, pod.Containers)
}

func TestMaintenanceRestartsNoPodAndNeedsNoCluster(t *testing.T) {
	t.Parallel()
	before, r := render(t, everything), render(t, everything+"maintenance: [0, 2]")
	bt.Want(t, "the StatefulSet", r.text["StatefulSet/millrace"], before.text["StatefulSet/millrace"])
	bt.Want(t, "Jobs that need the cluster", r.text["Job/millrace-apply"]+r.text["Job/millrace-remove"], "")
	pod := r.objects["StatefulSet/millrace"].Spec.Template.Spec
	waiting, broker := pod.InitContainers[len(pod.InitContainers)-1], pod.Containers[0]
	for name, want := range map[string]bool{"millrace-0": true, "millrace-1": false, "millrace-2": true} {
		_, found := r.objects["ConfigMap/millrace"].Data[strings.Replace(waiting.Args[2], "/etc/millrace/config/$(POD)", name, 1)]
		bt.Want(t, name+" waits", found, want)
	}
	bt.Want(t, "it has the broker's volumes", slices.Equal(waiting.VolumeMounts, broker.VolumeMounts), true)
	bt.Want(t, "and variables", slices.Equal(waiting.Env, broker.Env), true)
	bt.Want(t, "containers with the store's key", strings.Count(r.text["StatefulSet/millrace"], `"secretRef":{"name":"s3"}`), 2)
}

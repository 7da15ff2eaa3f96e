package strimzi

import (
	"fmt"
	"strings"
	"testing"
)

func TestKustomizations(t *testing.T) {
	f := func(dir, text, want string) {
		t.Helper()
		files := Files{Dir: "/repo"}
		files.Add("prod/topic.yaml", []byte(topic("a", "")))
		files.Add("prod/app.yaml", []byte("kind: Deployment"))
		files.Add(dir+"/kustomization.yaml", []byte("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")))
		files.CheckKustomizations()
		got := ""
		for kind, notes := range map[string][]Note{"fault": files.Faults, "doubt": files.doubts} {
			for _, note := range notes {
				if got += kind; !strings.Contains(note.Text, "`kubectl kustomize "+dir+" | millrace apply -f -`") {
					t.Errorf("%s names no way out", note)
				}
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q: %v", text, got, want, files.Faults)
		}
	}
	f("prod", "resources: [topic.yaml, ./app.yaml]\nnamespace: kafka\npatches: []", "")
	f("prod", "kind: Kustomization\npatches:\n- path: topic.yaml", "fault")
	f("prod", "patchesStrategicMerge: [app.yaml, ./topic.yaml]", "fault")
	f("prod", "patches: [{path: app.yaml}, {patch: 'kind: Deployment'}, {path: x, target: {kind: Kafka}}]", "")
	f("prod", "patches: [{path: ../common/patch.yaml}]", "fault")
	f("prod", "patches: [{path: app.yaml, target: {labelSelector: a=b}}]", "fault")
	f("prod", "namePrefix: prod-", "fault")
	f("prod", "components: [../long-retention]", "fault")
	f("prod", "resources: [../base, topic.yaml]", "doubt")
	f("app", "namePrefix: prod-\nresources: [../base]\npatches: [{path: ../common/patch.yaml}]", "")
	f("app", "patches: [{path: ../prod/topic.yaml}]", "fault")
	f("app", "patches: [{patch: 'kind: KafkaUser'}]", "fault")
	f("app", "patchesJson6902: [{path: x, target: {kind: Kafka.*}}]", "fault")
}

func TestPatchThatIsNamedAlone(t *testing.T) {
	for patch, want := range map[string]int{"patches/a.yaml": 1, "patches/b.yaml": 0} {
		files := Files{Dir: "/repo/prod/patches"}
		files.Add("a.yaml", []byte(topic("a", "")))
		files.AddEnclosing("/repo/prod/kustomization.yaml", fmt.Appendf(nil, "namePrefix: x\npatches: [{path: %s}]", patch))
		if files.CheckKustomizations(); len(files.Faults) != want {
			t.Errorf("%s: %v", patch, files.Faults)
		}
	}
}

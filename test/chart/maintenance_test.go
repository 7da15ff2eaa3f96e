package chart

import (
	"fmt"
	"path/filepath"
)

// maintenance follows the guide's recipes for a damaged node, a lost majority and a lost cluster, one after the other.
func maintenance(o operator) {
	o.sh(`kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: store}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
END
cat > millrace.yaml <<END
auth: {enabled: true}
tiering: {url: "file:///store"}
extraVolumes: [{name: store, persistentVolumeClaim: {claimName: store}}]
extraVolumeMounts: [{name: store, mountPath: /store}]
apply:
  resources:
    - {apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: notes},
      spec: {partitions: 3, replicas: 3, config: {remote.storage.enable: true}}}
END
` + upgrade + "-f millrace.yaml; seq 1000 | " + millrace + "produce notes")
	repairNode(o)
	recoverMajority(o)
	restoreCluster(o)
}

// isWhole checks that three nodes have three replicas of all records.
func (o operator) isWhole() {
	o.Helper()
	o.sh(millrace+"cluster status --wait 2m", "voters [1 2 3]", " 0 under-replicated")
	o.sh(millrace + "consume notes | sort -n | cmp - <(seq 1000)")
}

func (o operator) awaitMaintenance(pods ...int) {
	o.Helper()
	for _, i := range pods {
		o.until(fmt.Sprintf("kubectl exec millrace-%d -c maintenance -- millrace version", i))
	}
}

// dataDir returns where this host has a Pod's data directory.
func (o operator) dataDir(pod string) string {
	return filepath.Join(o.kube.dir, "claims", o.sh("kubectl get pvc data-"+pod+" -o jsonpath='{.metadata.uid}'"), "millrace")
}

func repairNode(o operator) {
	const others = "kubectl get pods millrace-0 millrace-2 -o jsonpath='{.items[*].metadata.uid}'"
	repair, before := o.guide("Repair a node"), o.sh(others)
	o.sh(repair[0])
	o.awaitMaintenance(1)
	o.sh(millrace + "consume notes | sort -n | cmp - <(seq 1000)")
	o.sh("for file in " + o.dataDir("millrace-1") + "/meta/MANIFEST-*; do echo damage > $file; done")
	o.sh(repair[1], "cluster state:", "repaired")
	o.isWhole()

	o.sh(repair[0])
	o.awaitMaintenance(1)
	o.sh(repair[2], "meta.old-")
	o.sh(upgrade + "-f millrace.yaml")
	o.isWhole()
	o.sh(others, before)
}

func recoverMajority(o operator) {
	recipe := o.guide("Recover from a lost majority")
	o.sh("kubectl delete pvc data-millrace-1 data-millrace-2 --wait=false; kubectl delete pod millrace-1 millrace-2 --now")
	o.until("kubectl logs millrace-1 -c millrace | grep 'cluster recover'")
	o.sh(recipe[0])
	o.awaitMaintenance(0, 1, 2)
	o.sh(recipe[1], "now the only voter")
	hold := o.dataDir("millrace-2") + "/retention.hold"
	o.sh("test -e " + hold + "; " + recipe[2] + "test ! -e " + hold)
	o.isWhole()
}

func restoreCluster(o operator) {
	recipe := o.guide("Restore from the object store")
	o.sh(millrace + "cluster upload")
	o.sh("helm uninstall millrace; kubectl delete secret millrace; kubectl delete pvc data-millrace-{0,1,2}")
	o.sh(recipe[0])
	o.awaitMaintenance(0, 1, 2)
	o.sh(recipe[1], "up to the last upload", "Restored")
	o.refused(recipe[2], "SASL_AUTHENTICATION_FAILED")
	o.follow("The chart's login")
	o.sh(recipe[2])
	o.isWhole()
	o.sh(upgrade+"-f millrace.yaml; kubectl logs job/millrace-apply", "1 unchanged") // It would refuse another replication factor.
}

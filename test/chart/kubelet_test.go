package chart

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// pod is the stand-in for a kubelet's work on one Pod: it runs the containers with podman, probes them and reports their state.
type pod struct {
	*kube
	object
	link, address string          // The link's name is also that of its network namespace.
	wanted        context.Context // It ends when the Pod is deleted.
}

// errNoGrace is the cause of a deletion with `kubectl delete --now`, which kills the containers.
var errNoGrace = errors.New("deleted without a grace period")

func (k *kube) startKubelet() {
	deletions := map[string]context.CancelCauseFunc{}
	k.every(300*time.Millisecond, func() error {
		pods, err := k.list("/api/v1/pods")
		for _, o := range pods {
			if uid := o.Metadata.UID; o.Spec.NodeName != "" && deletions[uid] == nil {
				n := len(deletions)
				p := &pod{kube: k, object: o, link: fmt.Sprint("pod", n), address: fmt.Sprintf("10.77.%d.%d", 1+n/200, 1+n%200)}
				p.wanted, deletions[uid] = context.WithCancelCause(k.t.Context())
				k.routines.Go(func() { k.report(p.live()) })
			}
			if cancel := deletions[o.Metadata.UID]; cancel != nil && o.Metadata.DeletionTimestamp != "" {
				cancel(map[int]error{1: errNoGrace}[o.Metadata.DeletionGracePeriodSeconds])
			}
		}
		return err
	})
	listener, err := tls.Listen("tcp", ":10250", &tls.Config{Certificates: []tls.Certificate{k.ca.Server()}})
	must(k.t, err)
	context.AfterFunc(k.t.Context(), func() { listener.Close() })
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		text, _ := os.ReadFile(k.logFile(r.PathValue("namespace"), r.PathValue("pod"), r.PathValue("container")))
		w.Write(text)
	})
	k.routines.Go(func() { http.Serve(listener, mux) })
}

func (k *kube) logFile(namespace, pod, container string) string {
	return filepath.Join(k.dir, namespace+"_"+pod+"_"+container+".log")
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

func (p *pod) live() error {
	in := "ip -n " + p.link
	if err := run("ip netns add "+p.link, "ip link add "+p.link+" type veth peer name eth0 netns "+p.link,
		"ip link set "+p.link+" master pods up", in+" address add "+p.address+"/16 dev eth0", in+" link set eth0 up",
		in+" link set lo up", in+" route add default via "+gateway); err != nil {
		return err
	}
	for p.writeVolumes() != nil && pause(p.wanted, time.Second) { // A Secret may be yet to come.
	}
	p.setStatus("Pending", false)
	phase := "Succeeded"
	for i, c := range append(p.Spec.InitContainers, p.Spec.Containers...) {
		initial := i < len(p.Spec.InitContainers)
		err := p.runContainer(c, initial)
		for p.Spec.RestartPolicy == "Always" && (err != nil || !initial) && pause(p.wanted, time.Second) {
			p.report(fmt.Errorf("%s ended by itself (%v):\n%s", p.Metadata.Name, err, tail(p.log(c))))
			pause(p.wanted, 10*time.Second)
			err = p.runContainer(c, initial)
		}
		if err != nil {
			phase = "Failed"
			break
		}
	}
	p.setStatus(phase, false)
	<-p.wanted.Done()
	// The Pod may be gone already: the API server deletes one that has ended at once.
	_ = p.call("DELETE", p.path(), fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID), nil)
	return run("ip link delete "+p.link, "ip netns delete "+p.link)
}

func (p *pod) log(c container) string {
	text, _ := os.ReadFile(p.logFile(p.Metadata.Namespace, p.Metadata.Name, c.Name))
	return string(text)
}

func (p *pod) setStatus(phase string, ready bool) {
	err := p.call("PATCH", p.path()+"/status", fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q, "hostIP": %q,
		"podIP": %q, "podIPs": [{"ip": %[4]q}], "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		p.Metadata.UID, phase, hostAddress(p.Spec.NodeName), p.address, map[bool]string{true: "True", false: "False"}[ready],
		time.Now().UTC().Format(time.RFC3339)), nil)
	if !errors.Is(err, errNotFound) {
		p.report(err)
	}
}

// runContainer returns when the container has ended. A deletion sends it SIGTERM, and kills it after the grace period.
func (p *pod) runContainer(c container, initial bool) error {
	log, err := os.Create(p.logFile(p.Metadata.Namespace, p.Metadata.Name, c.Name))
	if err != nil {
		return err
	}
	defer log.Close()
	name := p.Metadata.Namespace + "_" + p.Metadata.Name + "_" + c.Name
	cmd := exec.CommandContext(p.wanted, "podman", p.podmanArgs(name, c)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error {
		if errors.Is(context.Cause(p.wanted), errNoGrace) {
			return run("podman kill " + name)
		}
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	defer run("podman rm --force --time=0 " + name)
	running, ended := context.WithCancel(p.t.Context())
	go func() {
		defer ended()
		cmd.Wait()
	}()
	if !initial {
		p.setStatus("Running", false)
	}
	for ready := false; pause(running, time.Second); {
		_ = p.writeVolumes() // The files of a deleted object stay.
		if now := !initial && p.passes(c.LivenessProbe) && p.passes(c.ReadinessProbe); now != ready {
			ready = now
			p.setStatus("Running", ready)
		}
	}
	if err := p.t.Context().Err(); err != nil || !cmd.ProcessState.Success() {
		return cmp.Or(err, errors.New("the container failed"))
	}
	return nil
}

// podmanArgs applies the "restricted" policy to every container. The API server checks that the Pods ask for it.
func (p *pod) podmanArgs(name string, c container) []string {
	args := []string{"run", "--name=" + name, "--pull=never", "--no-healthcheck", "--log-driver=none", "--image-volume=ignore",
		"--cgroup-parent=" + filepath.Base(os.Getenv("MILLRACE_TEST_CHART")),
		"--network=ns:/run/netns/" + p.link, "--hostname=" + p.Metadata.Name,
		"--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges",
		fmt.Sprint("--group-add=", p.Spec.SecurityContext.FSGroup),
		"--memory=" + strings.TrimSuffix(c.Resources.Limits.Memory, "i"),
		"--env=KUBERNETES_SERVICE_HOST=" + gateway, "--env=KUBERNETES_SERVICE_PORT=6443"}
	fields := map[string]string{
		"metadata.name": p.Metadata.Name, "spec.nodeName": p.Spec.NodeName, "status.hostIP": hostAddress(p.Spec.NodeName),
	}
	var references []string
	for _, e := range c.Env {
		value := cmp.Or(e.Value, fields[e.ValueFrom.FieldRef.FieldPath])
		args, references = append(args, "--env="+e.Name+"="+value), append(references, "$("+e.Name+")", value)
	}
	for _, m := range c.VolumeMounts {
		args = append(args, fmt.Sprintf("--mount=type=bind,src=%s,dst=%s,ro=%t", p.volumeDir(m.Name), m.MountPath, m.ReadOnly))
	}
	args = append(args, "docker.io/library/"+c.Image)
	for _, arg := range c.Args {
		args = append(args, strings.NewReplacer(references...).Replace(arg))
	}
	return args
}

// passes does not verify the certificate, and neither does a kubelet.
func (p *pod) passes(check *probe) bool {
	if check == nil {
		return true
	}
	get := check.HTTPGet
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	client := http.Client{Timeout: 2 * time.Second, Transport: transport}
	response, err := client.Get(strings.ToLower(get.Scheme) + "://" + net.JoinHostPort(p.address, fmt.Sprint(get.Port)) + get.Path)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

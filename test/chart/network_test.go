package chart

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// network stands in for the cluster's DNS, kube-proxy, a load balancer and external-dns. It follows the real Services and
// EndpointSlices, so a wrong selector or port shows.
type network struct {
	*kube
	routes    atomic.Pointer[routes]
	listening map[string]bool
	balanced  map[string]bool
}

type routes struct {
	names    map[string][]string // the addresses of each name
	backends map[string][]string // by the address that is proxied
}

func (k *kube) startNetwork() {
	n := &network{kube: k, listening: map[string]bool{}, balanced: map[string]bool{}}
	n.routes.Store(&routes{})
	conn, err := net.ListenPacket("udp", gateway+":53")
	must(k.t, err)
	context.AfterFunc(k.t.Context(), func() { conn.Close() })
	k.routines.Go(func() { n.serveNames(conn) })
	k.every(500*time.Millisecond, n.refresh)
}

func (n *network) refresh() error {
	services, err := n.list("/api/v1/services")
	slices, failed := n.list("/apis/discovery.k8s.io/v1/endpointslices")
	if err := cmp.Or(err, failed); err != nil {
		return err
	}
	r := &routes{map[string][]string{}, map[string][]string{}}
	for _, s := range services {
		name := s.Metadata.Name + "." + s.Metadata.Namespace + ".svc.cluster.local."
		var ready []string
		for _, slice := range slices {
			if slice.Metadata.Namespace != s.Metadata.Namespace || slice.Metadata.Labels["kubernetes.io/service-name"] != s.Metadata.Name {
				continue
			}
			for _, e := range slice.Endpoints {
				if e.Conditions.Ready {
					ready, r.names[e.Hostname+"."+name] = append(ready, e.Addresses...), e.Addresses
				}
			}
		}
		if r.names[name] = ready; s.Spec.ClusterIP != "None" {
			r.names[name] = []string{s.Spec.ClusterIP}
			err = cmp.Or(err, n.expose(r, s, ready))
		}
	}
	n.routes.Store(r)
	return err
}

func (n *network) expose(r *routes, s object, ready []string) (err error) {
	for _, p := range s.Spec.Ports {
		fronts := []string{fmt.Sprint(s.Spec.ClusterIP, ":", p.Port)}
		if s.Spec.Type == "NodePort" {
			fronts = append(fronts, fmt.Sprint(":", p.NodePort))
		}
		for _, front := range fronts {
			for _, address := range ready {
				r.backends[front] = append(r.backends[front], fmt.Sprint(address, ":", p.Port))
			}
			err = cmp.Or(err, n.proxy(front))
		}
	}
	if s.Spec.Type != "LoadBalancer" {
		return err
	}
	r.names[s.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"]+"."] = []string{s.Spec.ClusterIP}
	if n.balanced[s.Metadata.UID] {
		return err
	}
	n.balanced[s.Metadata.UID] = true
	return cmp.Or(err, n.call("PATCH", "/api/v1/namespaces/"+s.Metadata.Namespace+"/services/"+s.Metadata.Name+"/status",
		fmt.Sprintf(`{"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, s.Spec.ClusterIP), nil))
}

func (n *network) proxy(front string) error {
	if n.listening[front] {
		return nil
	}
	n.listening[front] = true
	listener, err := net.Listen("tcp", front)
	if err != nil {
		return err
	}
	context.AfterFunc(n.t.Context(), func() { listener.Close() })
	n.routines.Go(func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go forward(in, n.routes.Load().backends[front])
		}
	})
	return nil
}

func forward(in net.Conn, backends []string) {
	defer in.Close()
	if len(backends) == 0 {
		return
	}
	out, err := net.DialTimeout("tcp", backends[rand.IntN(len(backends))], 2*time.Second)
	if err != nil {
		return
	}
	go func() {
		defer out.Close()
		io.Copy(out, in)
	}()
	io.Copy(in, out)
}

func (n *network) serveNames(conn net.PacketConn) {
	for buffer := make([]byte, 1500); ; {
		size, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		question := m.Questions[0]
		addresses := n.routes.Load().names[strings.ToLower(question.Name.String())]
		m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil
		if len(addresses) == 0 {
			m.RCode = dnsmessage.RCodeNameError
		}
		for _, address := range addresses {
			if question.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
					Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
				})
			}
		}
		if reply, err := m.Pack(); err == nil {
			conn.WriteTo(reply, from)
		}
	}
}

package lab

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"millrace/test/brokertest"
)

// Names is the lab's only DNS server. Clients always get correct answers; nodes get the answers that the test chooses.
type Names struct {
	l     *Lab
	wrong sync.Map // by node: the node whose address is given in its place, or a LookupFailure
}

type LookupFailure uint8

const (
	NoSuchName LookupFailure = iota
	NoAnswer
)

func NameOf(n *brokertest.Node) string { return fmt.Sprintf("node%d.test", n.ID) }

// AddNames makes the nodes listen on every address and advertise names, like the pods of a StatefulSet. It needs namespaces.
func (l *Lab) AddNames() *Names {
	l.Exec("ip", "link", "set", "lo", "up")
	conn, err := net.ListenPacket("udp", Host+":53")
	l.Check(err)
	names := &Names{l: l}
	var serving sync.WaitGroup
	serving.Go(func() { names.serve(conn) })
	l.T.Cleanup(func() { conn.Close(); serving.Wait() })
	for file, content := range map[string]string{"resolv.conf": "nameserver " + Host, "nsswitch.conf": "hosts: files dns"} {
		own := filepath.Join(l.T.TempDir(), file)
		l.Check(os.WriteFile(own, []byte(content+"\n"), 0o644))
		l.Check(unix.Mount(own, "/etc/"+file, "", unix.MS_BIND, "")) // the lab's mounts are private
	}
	var peers []string
	for _, n := range l.Nodes {
		named, anywhere := strings.NewReplacer(l.ip(n), NameOf(n)).Replace, strings.NewReplacer(l.ip(n), "0.0.0.0").Replace
		listeners := "PLAINTEXT://" + n.Addr + ",PEER://" + n.PeerAddr
		n.Settings["listeners"], n.Settings["advertised.listeners"] = anywhere(listeners), named(listeners)
		n.Settings["millrace.admin.listen"] = anywhere(n.AdminAddr)
		peers = append(peers, named(n.PeerAddr))
		n.Addr, n.AdminAddr, n.PeerAddr = named(n.Addr), named(n.AdminAddr), ""
	}
	for _, n := range l.Nodes {
		n.List = strings.Join(peers, ",")
	}
	return names
}

// Misresolve answers the nodes that ask for n with another node's address or with a LookupFailure, until undo is called.
func (s *Names) Misresolve(n *brokertest.Node, answer any) (undo func()) {
	s.wrong.Store(n, answer)
	return func() { s.wrong.Delete(n) }
}

// Renumber gives every node a new address. Packets to the old ones are lost until refuse is called, and then get a
// reset. Without that, a client's idle connection would stall it during some later fault.
func (s *Names) Renumber() (refuse func()) {
	var old []string
	for _, n := range s.l.Nodes {
		old = append(old, s.l.ip(n))
	}
	s.l.renumbered.Add(1)
	for _, n := range s.l.Nodes {
		s.l.Exec("ip", "route", "flush", "table", "local", s.l.ip(n))
		s.l.ExecAt(n, "ip -4 addr flush dev eth0; ip addr add %s/24 dev eth0", s.l.ip(n))
	}
	return func() {
		for _, ip := range old {
			s.l.Exec("ip", "route", "add", "local", ip, "dev", "lo", "src", Host)
		}
	}
}

func (s *Names) serve(conn net.PacketConn) {
	for packet := make([]byte, 1500); ; {
		size, asker, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:size]) == nil && len(m.Questions) == 1 && s.answer(&m, asker.(*net.UDPAddr).IP.String() != Host) {
			reply, _ := m.Pack()
			conn.WriteTo(reply, asker)
		}
	}
}

// answer turns a query into its response, and reports whether to send it.
func (s *Names) answer(m *dnsmessage.Message, toNode bool) bool {
	question := m.Questions[0]
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	var answer any = NoSuchName
	if i := slices.IndexFunc(s.l.Nodes, func(n *brokertest.Node) bool { return NameOf(n)+"." == question.Name.String() }); i >= 0 {
		answer = s.l.Nodes[i]
	}
	if wrong, ok := s.wrong.Load(answer); ok && toNode {
		answer = wrong
	}
	if n, ok := answer.(*brokertest.Node); !ok {
		m.RCode = dnsmessage.RCodeNameError
	} else if question.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
			Body:   &dnsmessage.AResource{A: netip.MustParseAddr(s.l.ip(n)).As4()},
		}}
	}
	return answer != NoAnswer
}

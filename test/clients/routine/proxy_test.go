package routine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node's proxy has the node's port on another address. The two addresses are equally long, so a proxy can replace one by the other in
// any response, and its clients never learn of a way around it. The nodes and the test itself go directly.
const (
	nodeIP  = "127.0.0.1"
	proxyIP = "127.0.0.2"
)

// request is the header of a request.
type request struct {
	key, version int16
	client       string
}

// startProxy returns the address of a proxy for a node. It notes each error code in a response.
func startProxy(t *testing.T, node string, found *findings) string {
	listener, err := net.Listen("tcp", strings.Replace(node, nodeIP, proxyIP, 1))
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(client, node, found)
		}
	}()
	return listener.Addr().String()
}

// relay serves a connection until either side closes it.
func relay(client net.Conn, node string, found *findings) {
	defer client.Close()
	server, err := net.Dial("tcp", node)
	if err != nil {
		return
	}
	defer server.Close()

	var pending sync.Map // of requests, by correlation id
	go func() {
		defer server.Close()
		copyFrames(server, client, func(frame []byte) {
			header := kbin.Reader{Src: frame}
			r := request{key: header.Int16(), version: header.Int16()}
			id := header.Int32()
			if name := header.NullableString(); name != nil {
				r.client = *name
			}
			pending.Store(id, r)
		})
	}()

	copyFrames(client, server, func(frame []byte) {
		copy(frame, bytes.ReplaceAll(frame, []byte(nodeIP), []byte(proxyIP)))
		asked, _ := pending.LoadAndDelete(int32(binary.BigEndian.Uint32(frame)))
		r := asked.(request)
		for _, name := range errorsIn(r, frame[4:]) {
			found.noteError(r, name)
		}
	})
}

// copyFrames copies until either side fails. visit gets each frame without its size, and may change it.
func copyFrames(to io.Writer, from io.Reader, visit func(frame []byte)) {
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return
		}
		visit(frame[4:])
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

// errorsIn returns the names of the errors in a response, which begins after its correlation id. A response that cannot be decoded
// counts as an error too.
func errorsIn(r request, body []byte) []string {
	reader := kbin.Reader{Src: body}
	if r.key == kmsg.ApiVersions.Int16() { // If it is refused, the rest has another version than the request.
		return errorNames(reader.Int16())
	}

	response := kmsg.ResponseForKey(r.key)
	response.SetVersion(r.version)
	if response.IsFlexible() {
		kmsg.SkipTags(&reader)
	}
	if err := response.ReadFrom(reader.Src); err != nil {
		return []string{"UNDECODABLE"}
	}
	return errorsBelow(reflect.ValueOf(response).Elem())
}

func errorsBelow(v reflect.Value) (names []string) {
	switch {
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "ErrorCode" {
				names = append(names, errorNames(int16(value.Int()))...)
			} else {
				names = append(names, errorsBelow(value)...)
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for _, element := range v.Seq2() {
			names = append(names, errorsBelow(element)...)
		}
	}
	return names
}

func errorNames(code int16) []string {
	switch known := kerr.TypedErrorForCode(code); {
	case code == 0:
		return nil
	case known == kerr.NotLeaderForPartition:
		return []string{"NOT_LEADER_OR_FOLLOWER"} // Kafka has renamed it.
	case known.Code == code:
		return []string{known.Message}
	}
	return []string{fmt.Sprint(code)}
}

package netio

import (
	"bufio"
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const (
	upgradeBytesMax = 16 << 10
	acceptSuffix    = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" // RFC 6455, 1.3
)

// UpgradeHandler is a Handler that decides which requests may open a WebSocket. Without one, all may.
type UpgradeHandler interface {
	// OnUpgrade is called on the loop with a valid request. An error refuses it, and is shown to the client.
	OnUpgrade(c *Conn, r *http.Request) error
}

// upgrade collects the HTTP request and answers it. It returns the bytes that follow the request. It stops waiting for the end of
// a request that is too long or does not begin with GET. The answer is only queued; after a refusal, w.status ends the
// connection.
func (w *webSocket) upgrade(in []byte) []byte {
	// The blank line that ends the request may have begun in the last three bytes of the earlier input.
	searched := max(len(w.pending)-3, 0)
	w.pending = append(w.pending, in...)
	_, rest, complete := bytes.Cut(w.pending[searched:], []byte("\r\n\r\n"))
	if !complete && len(w.pending) <= upgradeBytesMax && strings.HasPrefix("GET ", string(w.pending[:min(len(w.pending), 4)])) {
		return nil
	}

	var response string
	response, w.open = answerUpgrade(w.conn, w.pending)
	if !w.open {
		w.status = closeProtocolError
		w.conn.loop.logClose(w.conn, "WebSocket upgrade refused")
	}
	w.queue([]byte(response), nil)
	w.pending = nil
	return rest
}

// answerUpgrade returns the response to an upgrade request. Any path is accepted.
func answerUpgrade(c *Conn, request []byte) (response string, accepted bool) {
	subprotocols := c.listener.WebSocket
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(request)))
	has := func(header, token string) bool {
		return slices.ContainsFunc(strings.Split(strings.Join(r.Header.Values(header), ","), ","), func(v string) bool {
			return strings.EqualFold(strings.TrimSpace(v), token)
		})
	}

	chosen := slices.IndexFunc(subprotocols, func(name string) bool { return err == nil && has("Sec-WebSocket-Protocol", name) })
	if chosen < 0 || r.Method != http.MethodGet || !has("Connection", "upgrade") || !has("Upgrade", "websocket") ||
		!has("Sec-WebSocket-Version", "13") || r.Header.Get("Sec-WebSocket-Key") == "" {
		return httpRefusal("426 Upgrade Required\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13",
			fmt.Sprintf("This port takes WebSocket connections (version 13) with the subprotocol %q.", subprotocols[0])), false
	}
	if handler, decides := c.listener.Handler.(UpgradeHandler); decides {
		if err := handler.OnUpgrade(c, r); err != nil {
			return httpRefusal("403 Forbidden", err.Error()), false
		}
	}

	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + acceptSuffix))
	return fmt.Sprintf("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n"+
		"Sec-WebSocket-Protocol: %s\r\n\r\n", base64.StdEncoding.EncodeToString(accept[:]), subprotocols[chosen]), true
}

// httpRefusal returns a response with one line of text. head is its status, and any further headers.
func httpRefusal(head, text string) string {
	return fmt.Sprintf("HTTP/1.1 %s\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s\n",
		head, len(text)+1, text)
}

package netio

import (
	"time"

	"millrace/internal/sys"
)

// Traffic is what the kernel knows of a connection's output. All but Rate count from its start.
type Traffic struct {
	Bytes   int64         // that the peer has acknowledged
	Busy    time.Duration // for which some bytes were not
	Blocked time.Duration // the part of Busy for which the peer's window was full
	Rate    int64         // the bytes a second at which the path has lately delivered, while there were some to send
}

// Traffic takes a system call. The result is zero for a connection that is closed, or is not TCP.
func (c *Conn) Traffic() Traffic {
	if c.Closed() {
		return Traffic{}
	}
	info, err := sys.TCPInfo(c.socket.fd)
	if err != nil {
		return Traffic{}
	}
	return Traffic{
		Bytes:   int64(info.Bytes_acked),
		Busy:    time.Duration(info.Busy_time) * time.Microsecond,
		Blocked: time.Duration(info.Rwnd_limited) * time.Microsecond,
		Rate:    int64(info.Delivery_rate),
	}
}

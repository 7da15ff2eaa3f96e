package hostspeed

import (
	"context"
	"io"
	"net"
	"time"
)

// pingBytes is the size of a small request.
const pingBytes = 100

// loopback measures the round-trip time of a small message over a loopback TCP connection.
func (r *Report) loopback(ctx context.Context, each time.Duration) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	echoed := make(chan error, 1)
	go func() { echoed <- echo(listener) }()
	trips, took, err := pings(ctx, listener.Addr().String(), each)
	listener.Close()
	if ended := <-echoed; err == nil && trips == 0 {
		err = ended
	}
	if err == nil && trips > 0 {
		micros := took.Seconds() * 1e6 / float64(trips)
		r.Figures = append(r.Figures, Figure{What: "round trip of 100 B over the loopback", Value: round(micros), Unit: "us"})
	}
	return err
}

// echo accepts one connection and sends back everything that it receives.
func echo(listener net.Listener) error {
	c, err := listener.Accept()
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
	return err
}

// pings counts the round trips to address that fit into the duration each.
func pings(ctx context.Context, address string, each time.Duration) (trips int, took time.Duration, err error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return 0, 0, err
	}
	defer c.Close()
	message := make([]byte, pingBytes)
	began := time.Now()
	for (trips == 0 || time.Since(began) < each) && ctx.Err() == nil {
		_, err = c.Write(message)
		if err == nil {
			_, err = io.ReadFull(c, message)
		}
		if err != nil {
			return trips, time.Since(began), err
		}
		trips++
	}
	return trips, time.Since(began), nil
}

package work

import "testing"

func TestSerialEndsATurnBeforeTheNext(t *testing.T) {
	s, got, done := NewSerial(), "", make(chan struct{})
	s.Post(func() {
		s.Post(func() {
			got += " posted"
			After(s, 0, func() { close(done) })
		})
		s.Later(func() { s.Later(func() { got += " later" }) })
		got += "first"
	})
	<-done
	s.Post(func() { got += " last" })
	s.Close()
	s.Post(func() { got += " too late" })
	s.Close()
	if want := "first later posted last"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

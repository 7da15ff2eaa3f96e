//go:build sim

package cluster

import (
	"math/rand/v2"
	"net/http"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// addBucket gives the nodes an S3 bucket, and adds its faults.
func (s *simulation) addBucket() {
	s.bucket = objstoretest.NewS3(s.t)
	s.uploadOften()
	for name, value := range s.bucket.SettingsMap() {
		s.set(name, value)
	}
	s.set("log.cleaner.backoff.ms", "2000")
	fault := func(name string, draw func() objstore.Interceptor) {
		s.special = append(s.special, simFault{name, 0, func(*bt.Node) func() {
			s.bucket.SetFault(objstoretest.Sometimes(bt.Pick(0.3, 1), draw()))
			return func() { s.bucket.SetFault() }
		}})
	}
	fault("store is down", objstoretest.Down)
	fault("store loses replies", objstoretest.LoseReply)
	fault("store is slow", func() objstore.Interceptor { return objstoretest.Delay(rand.N(3 * time.Second)) })
	fault("store refuses", func() objstore.Interceptor {
		return objstoretest.Fail(bt.Pick(objstore.ErrThrottled, objstore.ErrDenied))
	})
	fault("gateway answers for the store", func() objstore.Interceptor {
		status := bt.Pick(http.StatusOK, http.StatusOK, http.StatusNoContent, http.StatusNotFound)
		return objstoretest.Answer(status, "<html>maintenance</html>")
	})
}

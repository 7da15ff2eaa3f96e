//go:build sim

package scenario

import (
	"math/rand/v2"
	"net/http"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// addBucket gives the nodes an S3 bucket, and adds its faults.
func (s *simulation) addBucket() {
	s.bucket = objstoretest.NewS3(s.T)
	checker.UploadOften(s.Lab)
	for name, value := range s.bucket.SettingsMap() {
		s.Set(name, value)
	}
	s.Set("log.cleaner.backoff.ms", "2000")
	fault := func(name string, draw func() objstore.Interceptor) {
		s.special = append(s.special, fault{name, 0, func(*bt.Node) func() {
			s.bucket.SetFault(objstoretest.Sometimes(bt.Pick(0.3, 1), draw()))
			return func() { s.bucket.SetFault() }
		}})
	}
	s.special = append(s.special, s.objectFaults()...)
	s.special = append(s.special, s.lostCommitFault())
	fault("store is down", objstoretest.Down)
	fault("store has no bucket", objstoretest.NoBucket)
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

// lostCommitFault kills a node whose objects have reached the store, but not the cluster state. The next leader compares them with its log.
func (s *simulation) lostCommitFault() fault {
	return fault{"kill before a commit for the store", needsNode, func(n *bt.Node) func() {
		s.bucket.SetFault(objstoretest.Only(objstoretest.LoseReply(), objstore.OpPut))
		time.Sleep(2500 * time.Millisecond) // Each partition is uploaded meanwhile.
		s.kill(n)
		s.bucket.SetFault()
		return func() { n.Spawn(s.T) }
	}}
}

package backup

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func under(dir string) func(objstore.Request) bool {
	return func(r objstore.Request) bool { return strings.Contains(r.Name, "/"+dir+"/") }
}

// The records are ahead of the state in one topic, and behind it in another.
func TestO22Restore(t *testing.T) {
	t.Parallel()
	s := &site{t, objstoretest.NewS3(t)} // Unlike the cases that call newSite, this one also runs with -short.
	old := s.start(t.TempDir())
	c := bt.Dial(t, old.Addr)
	ahead, behind := old.NewTopic(t, 2, tiered("max.message.bytes=123456")), old.NewTopic(t, 1, tiered())
	plain := old.NewTopic(t, 1, nil)
	for _, topic := range []bt.Topic{ahead, behind, plain} {
		produce(c, topic, 0, 300)
	}
	s.awaitBackup(row(ahead, 300), row(behind, 300))
	bt.Want(t, "disable copies", c.AlterTopic(behind.Name, bt.Change("remote.log.copy.disable", 0, new("true"))), bt.ErrNone)
	produce(c, behind, 300, 500)
	commit(t, old, "readers", ahead, 200)
	commit(t, old, "readers", behind, 500)
	commit(t, old, "readers", plain, 300)
	open := c.NewTransactor(behind)
	bt.Want(t, "open transaction", [...]int16{open.Init(900_000), open.Produce(12, "open", 0), open.Stage(5, "readers", 1)}, [3]int16{})
	c.SetQuota(t, "client-id", "reports", "consumer_byte_rate", 12345)
	s.awaitBackup("1 quota")

	s.bucket.SetFault(objstoretest.When(under("state"), objstoretest.Only(objstoretest.Down(), objstore.OpPut)))
	produce(c, ahead, 300, 600)
	await(t, metrics(t, old), `store_errors_total{class="unavailable",operation="PUT"} [1-9]`, `store_failing 1`)
	late := old.NewTopic(t, 1, tiered())
	produce(c, late, 0, 100)
	s.awaitBackup(row(ahead, 600), "belongs to a topic that is not in this backup")
	old.Kill(t)
	s.bucket.SetFault()

	dir := s.restored([]string{"3 of 3 partitions", plain.Name + ` .* lost`, "3 offsets, 2 lowered", "1 open transaction aborted"})
	b := s.start(dir)
	for range 2 {
		c = bt.Dial(t, b.Addr)
		wantLines(t, c, ahead, 600)
		wantLines(t, c, behind, 300)
		wantLines(t, c, plain, 0)
		for topic, offset := range map[bt.Topic]int64{ahead: 200, behind: 300, plain: 0} {
			bt.Want(t, "offset in "+topic.Name, c.Committed("readers", topic).Offset, offset)
			bt.Want(t, "id", c.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0].TopicID, topic.ID)
		}
		b.Kill(t)
		b.Restart(t)
	}
	c = bt.Dial(t, b.Addr)
	bt.Want(t, "config", *c.TopicConfig(t, ahead.Name, "max.message.bytes").Value, "123456")
	want(t, ask(t, b, "quota", "list")(), "reports .*12345")
	open.Conn = c
	if open.End(5, true) == bt.ErrNone {
		t.Error("a transaction of the lost cluster was committed")
	}
	if id, _ := c.ProducerID(); id <= open.ProducerID {
		t.Errorf("producer id %d was given out before", id)
	}

	// The restored broker is backed up too.
	wantLines(t, c, ahead, 600)
	produce(c, ahead, 600, 700)
	s.awaitBackup(row(ahead, 700), "0 lowered")
	b.Kill(t)
	wantLines(t, bt.Dial(t, s.start(s.restored(nil)).Addr), ahead, 700)
}

func TestO22ShareGroupGoesOnAtItsStartOffset(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	old := s.start(t.TempDir())
	c, topic := bt.Dial(t, old.Addr), old.NewTopic(t, 1, tiered())
	produce(c, topic, 0, 100)
	s.awaitBackup(row(topic, 100))
	bt.Want(t, "disable copies", c.AlterTopic(topic.Name, bt.Change("remote.log.copy.disable", 0, new("true"))), bt.ErrNone)
	produce(c, topic, 100, 200)
	queue := func(acks string) (group string) {
		group, _ = old.NewQueue(t, topic, "share.record.lock.duration.ms=60000")
		consumer := old.NewShareConsumer(t, group, topic)
		bt.Want(t, "records", consumer.Take(bt.Limit(150)), "0-149#1")
		bt.Want(t, "acknowledgement", consumer.Ack(acks), "ok")
		return group
	}
	within, beyond := queue("0-39a 50-59a"), queue("0-149a")
	s.awaitBackup("2 offsets, 1 lowered") // the later group's checkpoint, so the backup has both
	old.Kill(t)

	b := s.start(s.restored(nil))
	c = bt.Dial(t, b.Addr)
	wantLines(t, c, topic, 100)
	produce(c, topic, 100, 200)
	for group, first := range map[string]string{within: "40-49#1", beyond: "100-109#1"} {
		b.NewShareMember(t, group, topic.Name).Join()
		bt.Want(t, "records after the restore", b.NewShareConsumer(t, group, topic).Take(bt.Limit(10)), first)
	}
}

func TestO22RestoreOfASecuredBroker(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	secured := []string{"authorizer.class.name=" + config.StandardAuthorizer, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "super.users=User:admin"}
	old := s.start(t.TempDir(), append(secured, "millrace.bootstrap.users="+scram.FormatUser("admin", scram.New(scram.SHA256, "a")))...)
	root := old.DialLocal(t)
	root.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec("hers", 1, nil), bt.NewTopicSpec("others", 1, nil)), 7)
	root.Request(bt.SetPasswordRequest("anna", "password", scram.SHA256), 0)
	want(t, millrace(t, "acl", "allow", "--user", "anna", "--producer", "--topic", "hers", "--data-dir", old.DataDir), "exit 0")
	s.awaitBackup(`2 users, [1-9] ACL`)
	old.Kill(t)

	dir := s.restored(nil)
	if b, err := bt.Launch(dir, s.bucket.SettingsMap()); err == nil {
		b.End()
		t.Fatal("the restored broker started without its security")
	} else {
		want(t, err.Error(), "which these settings turn off")
	}
	c := bt.Dial(t, s.start(dir, secured...).Addr)
	c.Request(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 1)
	login := c.Request(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00anna\x00password")}, 2).(*kmsg.SASLAuthenticateResponse)
	bt.Want(t, "login", login.ErrorCode, bt.ErrNone)
	c.MustProduce(bt.Topic{Name: "hers"}, 0, bt.BatchOf("a"))
	bt.Want(t, "another topic", c.Produce(bt.Topic{Name: "others"}, 0, bt.BatchOf("a").Encode()).ErrorCode, 29)
}

func TestO23RestoreFencesTheOldCluster(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	old := s.start(t.TempDir())
	c, topic := bt.Dial(t, old.Addr), old.NewTopic(t, 1, tiered())
	produce(c, topic, 0, 200)
	s.awaitBackup(row(topic, 200))
	dir := s.restored([]string{"The store belongs to this node"})
	await(t, ask(t, old, "cluster", "status"), "restored or recovered elsewhere")
	await(t, old.Log, "nothing is uploaded or evicted.*restored or recovered elsewhere")
	want(t, old.Metrics(t), "store_fenced 1")
	produce(c, topic, 200, 400)
	wantLines(t, c, topic, 400)
	await(t, ask(t, old, "topic", "describe", topic.Name), `to upload \([1-9]`)
	s.awaitBackup(row(topic, 200))

	// Deleting its owner object undoes the restore permanently.
	owners := s.bucket.Objects(t, "/owner/")
	if err := s.bucket.Store.Delete(t.Context(), owners[len(owners)-1].Name); err != nil {
		t.Fatal(err)
	}
	s.awaitBackup(row(topic, 400))
	await(t, s.start(dir).Log, "owner object is not there")
	bt.Want(t, "owners", len(s.bucket.Objects(t, "/owner/")), len(owners)-1)
}

func TestO23DrillNeverWrites(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	old := s.start(t.TempDir())
	topic, doomed := old.NewTopic(t, 1, tiered()), old.NewTopic(t, 1, tiered())
	produce(bt.Dial(t, old.Addr), topic, 0, 200)
	produce(bt.Dial(t, old.Addr), doomed, 0, 100)
	s.awaitBackup(row(topic, 200), row(doomed, 100))
	old.Stop(t)
	s.awaitBackup("exit 0") // lets a request that the stop interrupted reach the proxy

	s.bucket.SetFault(objstoretest.Only(objstoretest.When(func(r objstore.Request) bool {
		t.Errorf("the drill sent %s %s", r.Op, r.Name)
		return true
	}, objstoretest.Down()), objstore.OpPut, objstore.OpDelete))
	dir := s.restored([]string{"never writes"}, "--drill")
	b := s.start(dir, "millrace.tier.delete.delay.ms=0")
	c := bt.Dial(t, b.Addr)
	wantLines(t, c, topic, 200)
	produce(c, topic, 200, 300)
	wantLines(t, c, topic, 300)
	c.Request(bt.DeleteRecordsRequest(topic, 0, 250), 2)
	c.Request(bt.DeleteTopicsRequest(doomed.Name), 5)
	await(t, ask(t, b, "topic", "describe", topic.Name), `to upload \([1-9]`)
	await(t, ask(t, b, "cluster", "status"), "This is a drill")
	await(t, metrics(t, b), "store_fenced 0", "store_failing 0")
	b.Stop(t)
	await(t, func() string { return millrace(t, withStore(s.bucket, dir, "doctor")...) }, "restored for a drill")
	s.awaitBackup(row(topic, 200), row(doomed, 100))
}

func TestO22RestoreWithBadInput(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	dir := t.TempDir()
	want(t, s.restore(dir), "holds no backup", "exit 1")
	want(t, millrace(t, "cluster", "restore", "--data-dir", dir), "--from", "exit 2")
	want(t, millrace(t, "cluster", "restore", "--from", "file://"+dir), "--data-dir", "exit 2")
	want(t, millrace(t, "cluster", "restore", "--from", dir, "--data-dir", dir), "file:///PATH", "exit 2")

	usedDir := t.TempDir()
	old := s.start(usedDir)
	first := old.NewTopic(t, 1, tiered())
	produce(bt.Dial(t, old.Addr), first, 0, 100)
	s.awaitBackup(row(first, 100))
	old.Stop(t)
	want(t, s.restore(usedDir, "--dry-run=false"), "is not empty", "exit 1")
	if err := os.WriteFile(filepath.Join(dir, "data"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	want(t, s.restore(dir, "--dry-run=false"), "not a directory", "exit 1")
	dir = t.TempDir()

	newest := slices.MaxFunc(s.bucket.Objects(t, "/state/"), func(a, b objstore.Object) int { return strings.Compare(a.Name, b.Name) })
	id, _, _ := strings.Cut(newest.Name, "/")
	state, err := objstore.Get(t.Context(), s.bucket.Store, newest)
	if err != nil {
		t.Fatal(err)
	}
	// Store it as the next state, with a Raft index above any that the broker wrote.
	put := func() {
		if err := objstore.PutBytes(t.Context(), s.bucket.Store, newest.Name[:len(newest.Name)-10]+"9999999999", state); err != nil {
			t.Fatal(err)
		}
	}
	state[4]++
	put()
	want(t, s.restore(dir), "is damaged; trying the one before", row(first, 100), "exit 0")
	binary.BigEndian.PutUint32(state, crc32.Checksum(state[4:], crc32.MakeTable(crc32.Castagnoli)))
	put()
	want(t, s.restore(dir, "--dry-run=false"), "newer release", "exit 1")
	state = nil
	put()

	await(t, s.start(t.TempDir()).Log, "holds backups of others.*"+id)
	s.awaitBackup("--cluster-id", id+", backed up at .* topics: 1, such as cases-", "topics: 0\n", "exit 1")
	want(t, s.restore(dir, "--cluster-id", "../"+id), "name one of", "exit 1")
	want(t, s.restore(dir, "--cluster-id", id), row(first, 100), "exit 0")
	bt.Want(t, "owners after refusals", len(s.bucket.Objects(t, id+"/owner/")), 1)
}

func TestO22RestoreNamesDamagedObjects(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	old := s.start(t.TempDir())
	c, topic := bt.Dial(t, old.Addr), old.NewTopic(t, 1, tiered())
	for end := int64(100); end <= 500; end += 100 {
		produce(c, topic, end-100, end)
		bt.Eventually(t, "the upload", func() bool { return c.ListOffsetV(11, topic, 0, firstPending).Offset == end })
	}
	s.awaitBackup(old.NewTopic(t, 1, nil).Name, row(topic, 500), "exit 0")
	old.Kill(t)
	// An attempt whose reply was lost may have left a second object of the same offsets.
	damage := func(base int, how func(name string) error) {
		for _, o := range s.bucket.Objects(t, "/topics/") {
			if strings.Contains(o.Name, fmt.Sprintf("-%020d-", base)) {
				if err := how(o.Name); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	remove := func(name string) error { return s.bucket.Store.Delete(t.Context(), name) }
	cut := func(name string) error { return objstore.PutBytes(t.Context(), s.bucket.Store, name, []byte("cut")) }
	damage(0, remove)
	damage(200, remove)
	damage(300, cut)
	want(t, s.restore(t.TempDir()), topic.Name+" .* damaged",
		"offsets 0 to 99: their objects are gone", "offsets 200 to 299: .*no such object",
		"offsets 300 to 399: .*has 3 bytes", "exit 1")
	damage(400, cut)
	s.restored([]string{"offsets 400 to 499: .*has 3 bytes.*from offset 100 up to it were not checked"})
}

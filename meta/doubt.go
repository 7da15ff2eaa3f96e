package meta

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"millrace/perf"
)

// doubtMax is how long a doubting member waits for the other voters. The usual cause is a torn write that nobody was told of, and
// that must not keep a majority from electing a leader for good.
const doubtMax = 30 * time.Second

// doubt is the state of a member whose write-ahead log ended in an invalid record. If that is bit rot, the member has lost entries
// that it acknowledged, and its vote could elect a leader that lacks committed ones. So it supports only a log that is as long as
// that of every voter, which it learns from their pre-votes.
type doubt struct {
	until time.Time
	ends  map[uint64]logEnd // by voter
}

type logEnd struct{ term, index uint64 }

func (e logEnd) before(other logEnd) bool {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index)) < 0
}

// beginDoubt is called with the result of invalidRecord. It reports whether the member doubts its log.
func (l *loop) beginDoubt(cause error) bool {
	if cause == nil {
		return false
	}
	l.node.options.Logger.Warn("meta log is damaged or torn: its newest changes may be missing", "err", cause)
	if l.clustered() && !l.soleVoter() {
		l.doubt = &doubt{until: time.Now().Add(doubtMax), ends: map[uint64]logEnd{}}
	}
	return l.doubt != nil
}

// withholds reports whether a message must be dropped because it could elect a log that is too short.
func (l *loop) withholds(from uint64, m *raftpb.Message) bool {
	if l.doubt == nil {
		return false
	}
	candidate := logEnd{m.GetLogTerm(), m.GetIndex()}
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		l.doubt.ends[from] = candidate
	case raftpb.MsgPreVoteResp:
		if m.GetReject() {
			return false
		}
		candidate = l.logEnd()
	default:
		return false
	}
	for _, id := range l.conf.Voters {
		if end, heard := l.doubt.ends[id]; id != l.self() && (!heard || candidate.before(end)) {
			return true
		}
	}
	return false
}

func (l *loop) logEnd() logEnd {
	term, _ := l.memory.Term(l.lastIndex())
	return logEnd{term, l.lastIndex()}
}

// reviewDoubt ends the doubt once the log has an entry of a present leader, or the time is over.
func (l *loop) reviewDoubt() {
	if l.doubt == nil {
		return
	}
	if status := l.raft.BasicStatus(); status.Lead == raft.None || l.logEnd().term != status.GetTerm() {
		if time.Now().Before(l.doubt.until) {
			return
		}
		l.node.options.Logger.Warn("not all voters have answered: this node votes with a meta log that may lack its newest changes")
	}
	l.doubt = nil
	l.releaseLogs()
}

// Pebble's log is a sequence of blocks, which hold chunks: checksum u32, length u16, type u8, log number u32, synced position u64,
// content. All are little-endian.
const (
	logBlockBytes    = 32 << 10
	chunkHeaderBytes = 19
)

// invalidRecord returns an error if a write-ahead log in dir ends in a record that does not verify. Pebble takes that for a torn
// write, and drops it together with what follows.
func invalidRecord(fsys vfs.FS, dir string) error {
	names, _ := fsys.List(dir) // Opening the store reports a directory that cannot be read.
	for _, name := range names {
		digits, isLog := strings.CutSuffix(name, ".log")
		number, err := strconv.ParseUint(digits, 10, 64)
		if !isLog || err != nil {
			continue
		}
		path := fsys.PathJoin(dir, name)
		b, _ := readFile(fsys, path)
		if position, found := invalidChunk(b, uint32(number)); found {
			return fmt.Errorf("%s has an invalid record at position %d", path, position)
		}
	}
	return nil
}

// invalidChunk finds the first chunk of a log that does not verify. Files are reused, so the log also ends where its number does.
func invalidChunk(file []byte, number uint32) (position int, found bool) {
	le := binary.LittleEndian
	for position+chunkHeaderBytes <= len(file) {
		if left := logBlockBytes - position%logBlockBytes; left < chunkHeaderBytes {
			position += left
			continue
		}
		b := file[position:]
		size, ours := chunkHeaderBytes+int(le.Uint16(b[4:])), le.Uint32(b[7:]) == number
		if size > len(b) {
			return position, ours
		}
		sum := perf.UpdateCRC32C(perf.CRC32C(le.AppendUint32([]byte{b[6]}, number)), b[11:size])
		if valid := bits.RotateLeft32(sum, -15)+0xa282ead8 == le.Uint32(b); !valid || !ours {
			return position, valid || ours // A valid chunk that is not ours has the damage in its number.
		}
		position += size
	}
	return 0, false
}

// Check returns the damage that the directory has, or nil. It neither locks nor changes the directory, and leaves o.Machines
// unfit for further use. While a broker writes there, it may report damage that a second call does not.
func Check(ctx context.Context, o Options) error {
	o.EnsureDefaults()
	o.Sync, o.anyNode, o.ClusterID = true, true, ""
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	saved, _ := loadCopy(&o)
	if _, err := openClone(ctx, o, saved, func(name string) bool { return name == lockFile }); errors.Is(err, ErrDamaged) {
		return err
	}
	if err := invalidRecord(o.FS, o.Dir); err != nil {
		return fmt.Errorf("%w, by damage or a power failure: the next start drops it, and in a cluster gets it from the others", err)
	}
	return nil
}

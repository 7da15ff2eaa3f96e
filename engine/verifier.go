package engine

// verifier is the goroutine that checks the bytes which a reader outside the engine has found bad.
type verifier struct {
	suspects chan suspect
	stop     chan struct{}
}

type suspect struct {
	shard  *Shard
	offset int64
}

func newVerifier() *verifier {
	return &verifier{suspects: make(chan suspect, 16), stop: make(chan struct{})}
}

// Suspect has Reader.Verify run in the background. It does not block, and may drop the request, since a reader that is stuck at
// real damage comes again.
func (sh *Shard) Suspect(offset int64) {
	select {
	case sh.store.verifier.suspects <- suspect{sh, offset}:
	default:
	}
}

func (v *verifier) run() {
	for {
		select {
		case s := <-v.suspects:
			s.shard.Reader().Verify(s.offset)
		case <-v.stop:
			return
		}
	}
}

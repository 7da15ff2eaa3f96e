package stored

// A key of mqtt.sessions is either a session key (the client ID and its user) or begins with InternalKey.
const (
	// InternalKey is the prefix of all keys that do not name a session. On its own it is the key of the retained index's
	// checkpoint. Followed by a $share/ filter, it is the key of a shared group.
	InternalKey = "\x00"
	// AmendmentKey is the prefix of an amendment's key. The amendment's number and the session key follow.
	AmendmentKey = InternalKey + "amend"
	// ClaimsKey is the key of the ClaimTimes.
	ClaimsKey = InternalKey + "claims"
	// CopyKey is the prefix of the key of a message copy. A random number follows.
	CopyKey = InternalKey + "copy"
	// TailsKey is the key of the offline queue's checkpoint.
	TailsKey = InternalKey + "tails"
)

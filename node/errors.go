package node

import "errors"

// These errors say why a partition cannot be used on this broker. They are returned unwrapped, so the hot path can compare
// them.
var (
	ErrUnknownTopic     = errors.New("no topic has that name")
	ErrDenied           = errors.New("the ACLs do not allow this operation on the topic")
	ErrUnknownTopicID   = errors.New("no topic has that id")
	ErrUnknownPartition = errors.New("the topic has no such partition")
	ErrNotLeader        = errors.New("this broker does not lead the partition")
	ErrInternalTopic    = errors.New("this internal topic is read-only: offsets are committed through a consumer group or a transaction")
	ErrShareStateTopic  = errors.New(ShareStateTopic + " is read-only: records are acknowledged through a share group")
	ErrMQTTTopic        = errors.New("only the MQTT server writes this topic: " +
		"to retain a message, produce it to mqtt with the header mqtt.retain=1")
	ErrMirrorTopic = errors.New("this is a mirror topic, which only its source writes: " +
		"produce there, or first run `millrace mirror promote`")
	ErrUnderMinISR = errors.New("the partition has fewer in-sync replicas than min.insync.replicas: " +
		"bring a replica back or free its disk, or lower the setting")
)

package mqtt

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestOthersTrafficDoesNotPushOutAGroupsMessage(t *testing.T) {
	f, member, idle := smallRetention(t), persistent(v3, "member"), persistent(v3, "idle")
	f.connect(member, newSession).Subscribe("$share/g/c/sh", 1).Disconnect()
	f.connect(idle, newSession).Subscribe("$share/g/idle", 1).Disconnect()
	f.client(v3).Publish(message("c/sh", "open", 1))
	f.awaitCopies(1)
	f.pushOut()
	f.restart(f.broker.Kill)
	f.nothingMore(f.connect(idle, oldSession), "idle")
	back := f.connect(member, oldSession)
	back.Ack(packet.TypePuback, back.Expect("c/sh open q1").ID)
	f.nothingMore(back, "c/sh")
}

func TestGroupKeepsAsManyMessagesAsASession(t *testing.T) {
	f, member := own(t), persistent(v3, "member")
	f.connect(member, newSession).Subscribe("$share/g/a", 1).Disconnect()
	f.publishRange(f.client(v3), "a", 0, 600)
	f.awaitCopies(600)
	f.emptyLog()
	f.expectRange(f.connect(member, oldSession), "a", 0, 600)
	f.awaitCopies(0)
}

func TestMembersLearnThatTheirGroupLostMessages(t *testing.T) {
	f := own(t, "millrace.mqtt.queue.messages.max=2")
	a, b, casual := persistent(v3, "a"), persistent(v3, "b"), persistent(v3, "casual")
	f.connect(a, newSession).Subscribe("$share/g/cmd", 1).Disconnect()
	f.connect(b, newSession).Subscribe("$share/g/cmd", 1).Disconnect()
	f.connect(casual, newSession).Subscribe("$share/g/cmd", 0).Disconnect()
	f.publishRange(f.client(v3), "cmd", 0, 5)
	f.awaitCopies(2)
	f.emptyLog()
	f.connect(a, newSession)
	f.connect(b, newSession)
	f.connect(casual, oldSession)
	bt.Eventually(t, "the log names the group", func() bool { return strings.Contains(f.broker.Log(), `"group":"$share/g/cmd"`) })
}

func TestGroupKeepsTheMessagesOfAMemberOnADeadLink(t *testing.T) {
	f, member := own(t), persistent(v3, "member")
	f.connect(member, newSession).Subscribe("$share/g/a", 1)
	f.publishRange(f.client(v3), "a", 0, 600) // more than its window and the queue of a busy group
	f.awaitCopies(600)
	f.emptyLog()
	f.expectRange(f.connect(member, oldSession), "a", 0, 600)
	f.awaitCopies(0)
}

func TestLeaseOfADeadMemberOutlivesRetentionBesideALiveOne(t *testing.T) {
	f := own(t)
	dead := f.client(v3).Subscribe("$share/g/a", 1)
	f.publishRange(f.client(v3), "a", 0, 1)
	dead.Expect("a 0 q1")
	live := f.client(v3).Subscribe("$share/g/a", 1)
	f.awaitCopies(1)
	f.emptyLog()
	dead.Close()
	f.expectRange(live, "a", 0, 1)
	f.awaitCopies(0)
}

func TestStalledMemberGoesOnFromItsGroupsCopies(t *testing.T) {
	f := own(t)
	slow := f.connect(narrow(persistent(v5, "slow")), newSession).Subscribe("$share/g/a", 1).Subscribe("b", 1)
	f.publishRange(f.client(v3), "b", 0, 1)
	first := slow.Expect("b 0 q1") // takes the window, so that the group's lease is not sent
	f.publishRange(f.client(v3), "a", 0, 1)
	f.awaitCopies(2)
	f.emptyLog()
	f.expectRange(slow.Ack(packet.TypePuback, first.ID), "a", 0, 1)
}

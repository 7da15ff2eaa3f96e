package cluster

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"millrace/access/acl"
	"millrace/access/scram"
)

func TestUsersAndACLsNeedTheirLevelAndSurviveASnapshot(t *testing.T) {
	m := NewMachine()
	apply := func(commands ...Command) *Image {
		for _, c := range commands {
			if _, err := m.Apply(c.AppendCommand(nil)); err != nil {
				t.Fatal(err)
			}
		}
		return m.Image()
	}
	user := func(name string) Command {
		return AlterUsers{name, true, []UserChange{{Name: name, Set: []scram.Credential{scram.New(scram.SHA256, "pw")}}}}
	}
	rules := func(names string) (list []acl.Rule) {
		for _, name := range names {
			list = append(list, acl.Rule{Principal: "User:a", Host: "*", Name: string(name),
				Resource: acl.Topic, Pattern: acl.Literal, Operation: acl.Read, Permission: acl.Allow})
		}
		return list
	}
	if i := apply(user("early"), AlterACLs{Rules: rules("z")}); len(i.users)+len(i.acls) > 0 {
		t.Fatal("stored below the feature level")
	}
	i := apply(RaiseLevel{LevelSecurity}, user("a"), user("b"),
		AlterACLs{Rules: rules("dbb")}, AlterACLs{Rules: rules("ecab")}, AlterACLs{true, rules("xead")})
	if len(i.users) != 1 || i.User("a") == nil || !slices.Equal(i.acls, rules("bc")) {
		t.Fatalf("users %v, ACLs %v", i.users, i.acls)
	}
	snapshot := appendImage(nil, i)
	again, err := parseImage(snapshot)
	if err != nil || !reflect.DeepEqual(again.users, i.users) || again.DecoySecret() != "a" ||
		!bytes.Equal(appendImage(nil, again), snapshot) {
		t.Fatalf("the snapshot differs: %v", err)
	}
	if d := difference(i, emptyImage()); !d.Users || !d.ACLs {
		t.Error("a restore that removes everything is not announced")
	}
	for n := range snapshot {
		if _, err := parseImage(snapshot[:n]); err == nil {
			t.Errorf("a snapshot cut at %d is accepted", n)
		}
	}
}

func TestCredentialsKeepTheOrderOfChangesFromTheirLevelOn(t *testing.T) {
	for level, want := range map[Level]scram.Mechanism{LevelSecurity: scram.SHA256, LevelEnforced: scram.SHA512} {
		m := NewMachine()
		set := func(mechanism scram.Mechanism) Command {
			return AlterUsers{Changes: []UserChange{{Name: "a", Set: []scram.Credential{scram.New(mechanism, "pw")}}}}
		}
		for _, c := range []Command{RaiseLevel{level}, set(scram.SHA256), set(scram.SHA512)} {
			if _, err := m.Apply(c.AppendCommand(nil)); err != nil {
				t.Fatal(err)
			}
		}
		restored, err := parseImage(appendImage(nil, m.Image()))
		if got := m.Image().User("a").Credentials; err != nil || len(got) != 2 || got[0].Mechanism != want ||
			!slices.Equal(restored.User("a").Credentials, got) {
			t.Errorf("level %d: %s is not first before and after a snapshot: %v", level, want, err)
		}
	}
}

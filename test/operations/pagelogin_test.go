package operations

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

func TestPageFollowsTheUsersRights(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, map[string]string{
		"authorizer.class.name": config.StandardAuthorizer,
		"super.users":           "User:ANONYMOUS",
		"millrace.admin.write":  "true",
	})
	b.CreateTopic(t, "orders", 1, nil)
	b.CreateTopic(t, "wages", 1, nil)
	root := b.DialLocal(t)
	root.Request(bt.SetPasswordRequest("anna", "right", scram.SHA256), 0)
	rule := func(op kmsg.ACLOperation, permission kmsg.ACLPermissionType) {
		root.Request(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "orders", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:anna", Host: "*", Operation: op, PermissionType: permission,
		}}}, 3)
	}
	sees := func(text string, absent ...string) {
		t.Helper()
		browser.await(text, "document.body?.innerText.includes('"+text+"')")
		for _, word := range absent {
			if shown := browser.eval("document.body.innerText + document.cookie"); strings.Contains(shown, word) {
				t.Errorf("%q is in %s", word, shown)
			}
		}
		if dir := os.Getenv("MILLRACE_TEST_SHOTS"); dir != "" {
			browser.shot(dir + "/" + text + ".png")
		}
	}
	logIn := func(password string) {
		sees("Password", "orders")
		browser.eval("user.value = 'anna', password.value = '" + password + "', document.forms[0].requestSubmit()")
	}
	rule(kmsg.ACLOperationAlter, kmsg.ACLPermissionTypeAllow)
	browser.show("http://"+b.AdminAddr+"/", 1000, 600, "light")
	logIn("wrong")
	sees("nvalid user name")
	logIn("right")
	sees("orders", "wages", "Clients", "Access", "Quotas", "Settings", "nodes are healthy", "millrace-")
	browser.eval("location.hash = '#/topics'")
	sees("needs an ACL that allows CREATE", "New topic", "read-only")
	browser.eval("location.hash = '#/topic?name=orders'")
	sees("Add partitions", "Delete topic", "Configs", "ACLs")
	sees("For further changes, this user needs an ACL that allows DELETE.")
	rule(kmsg.ACLOperationDescribeConfigs, kmsg.ACLPermissionTypeAllow)
	browser.activate("Configs")
	sees("retention.ms", "Edit")
	sees("needs an ACL that allows ALTER_CONFIGS")
	rule(kmsg.ACLOperationAll, kmsg.ACLPermissionTypeDeny)
	sees(`User "anna" lacks DESCRIBE on`, "retention.ms", "`")
	browser.eval("logout.click()")
	sees("Password", "anna")
	for _, fault := range browser.reported() {
		if !strings.Contains(fault, "401") && !strings.Contains(fault, "403") {
			t.Errorf("the browser reports: %s", fault)
		}
	}
}

func TestPageShowsTheRightsThatApplyAndWhatIsHidden(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS;User:boss"})
	root := b.DialLocal(t)
	for _, user := range []string{"ann", "anna", "boss"} {
		root.Request(bt.SetPasswordRequest(user, "right", scram.SHA256), 0)
	}
	root.Request(checker.AllowRequest("*", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "billing"), 3)
	auditor := checker.AllowRequest("anna", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	auditor.Creations[0].ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
	root.Request(auditor, 3)
	member := b.NewMember(t, "billing")
	member.Generation = -1
	member.Commit(8, b.CreateTopic(t, "wages", 1, nil), 0, nil)

	browser.show("http://"+b.AdminAddr+"/", 1280, 900, "light")
	browser.await("the login", "document.getElementById('password')")
	browser.eval("user.value = 'anna', password.value = 'right', document.forms[0].requestSubmit()")
	browser.sees(`Topics\s+none that you are allowed to see.*billing.*no topic that you are allowed to see`)
	browser.eval("location.hash = '#/access?filter=BOSS'")
	browser.sees(`boss\s+SCRAM-SHA-256\s+no ACL of its own, and 1 for all users; super user: not allowed to see`)
	browser.fill("Filter", "")
	browser.activate("ann")
	browser.sees(`Rights of ann\s.*User:\*\s+allow\s+READ\s+groups that begin with billing`)
	bt.Want(t, "another user's rights are shown", browser.eval("main.innerText.includes('anna')"), "false")
	browser.wantNoFaults(401)
}

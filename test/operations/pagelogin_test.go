package operations

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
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
	sees("invalid user name")
	logIn("right")
	sees("orders", "wages", "Clients", "Access", "Quotas", "Settings", "nodes are healthy", "millrace-")
	browser.eval("location.hash = '#/topics'")
	sees("needs an ACL that allows CREATE", "New topic", "read-only")
	browser.eval("location.hash = '#/topic?name=orders'")
	sees("Add partitions", "Delete topic", "Configs", "ACLs")
	rule(kmsg.ACLOperationDescribeConfigs, kmsg.ACLPermissionTypeAllow)
	browser.activate("Configs")
	sees("retention.ms", "Edit")
	sees("needs an ACL that allows ALTER_CONFIGS")
	rule(kmsg.ACLOperationAll, kmsg.ACLPermissionTypeDeny)
	sees("lacks DESCRIBE on", "retention.ms", "`")
	browser.eval("logout.click()")
	sees("Password", "anna")
	for _, fault := range browser.reported() {
		if !strings.Contains(fault, "401") && !strings.Contains(fault, "403") {
			t.Errorf("the browser reports: %s", fault)
		}
	}
}

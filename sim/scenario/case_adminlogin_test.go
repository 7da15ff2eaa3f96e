//go:build sim

package scenario

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
)

// A browser drops the cookie by itself, so only a copy of it shows whether the broker ends the login.
func TestLoginOfThePageEndsAfterTwelveHours(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.runFor(13 * time.Hour)
		e.complains("a secret on the command line", "clients without a login")
		e.begin("authorizer.class.name="+config.StandardAuthorizer, "super.users=User:ANONYMOUS",
			"millrace.admin.token=the-token-of-the-simulated-cluster")
		e.conn.Request(bt.SetPasswordRequest("anna", "right", scram.SHA256), 0)
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		resp, err := client.Post("http://"+e.node.AdminAddr+"/api/login", "application/json",
			strings.NewReader(`{"user":"anna","password":"right"}`))
		if err != nil {
			e.T.Fatal(err)
		}
		resp.Body.Close()
		cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
		status := func() int {
			code, _ := e.node.AskAdmin(e.T, "GET", "/api/session", "Cookie", cookie)
			return code
		}

		time.Sleep(12*time.Hour - time.Minute)
		e.sees("the status a minute before the end", "200", status())
		time.Sleep(2 * time.Minute)
		e.sees("the status a minute after it", "401", status())
	})
}

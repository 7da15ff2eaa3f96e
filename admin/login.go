package admin

import (
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"millrace/meta/config"
	"millrace/node/auth"
)

const (
	loginPath  = "/api/login"
	logoutPath = "/api/logout"
)

func originOf(r *http.Request) auth.Origin {
	if r.TLS != nil {
		return auth.OriginOf(config.AdminListener, r.RemoteAddr)
	}
	return auth.OriginOf("HTTP", r.RemoteAddr)
}

// hasToken reports whether a request carries millrace.admin.token. It writes any other bearer token's use to the audit log.
func (s *Server) hasToken(r *http.Request) bool {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	valid := given != "" && subtle.ConstantTimeCompare([]byte(given), []byte(s.options.Token)) == 1
	if v := s.view.Load(); !valid && v != nil {
		v.Access.AuditWrongAdminToken(originOf(r))
	}
	return valid
}

// identify tries Basic credentials, the cookie and the client certificate, in that order. It does so for every request, so a
// change of users applies at once.
func (s *Server) identify(w http.ResponseWriter, r *http.Request) (caller, error) {
	v, err := s.shown()
	if err != nil {
		return caller{}, err
	}
	if user, password, ok := r.BasicAuth(); ok {
		session, err := v.Access.LoginPassword(r.Context(), originOf(r), user, password)
		return caller{session, "basic"}, loginRefusal(w, r, err)
	}
	if cookie, err := r.Cookie(v.cookieName()); err == nil {
		if user, ok := s.cookies.user(cookie.Value, v.Image().User, time.Now()); ok {
			return caller{v.Access.Assume(user, originOf(r)), "cookie"}, nil
		}
	}
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return caller{}, loginRefusal(w, r, errors.New("log in as a user of the cluster (curl -u USER) or by client certificate; "+
			"millrace.admin.token grants access only to /metrics"))
	}
	if acceptedEarly(r) {
		w.Header().Set("Connection", "close")
		return caller{}, refusef(http.StatusServiceUnavailable, "this connection was opened while the broker was starting: try again")
	}
	session, err := v.Access.LoginCertificate(originOf(r), r.TLS.PeerCertificates[0])
	return caller{session, "certificate"}, loginRefusal(w, r, err)
}

func loginRefusal(w http.ResponseWriter, r *http.Request, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, auth.ErrBusy):
		return refusef(http.StatusTooManyRequests, "%v", err)
	case r.Header.Get("X-Requested-With") != "":
		w.Header().Set("WWW-Authenticate", "Cookie") // Basic would open the browser's dialog over the page's form
	default:
		w.Header().Set("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
	}
	return refusef(http.StatusUnauthorized, "%v", err)
}

// cookieName returns a name that differs between nodes, because browsers share cookies between the ports of a host.
func (v *view) cookieName() string {
	return fmt.Sprintf("millrace-%.4x-%d", v.Image().ClusterID, v.ID)
}

// replaceCookie ends the request's login and sets a new cookie; a negative lifetime removes it.
func (s *Server) replaceCookie(w http.ResponseWriter, r *request, name, value string, lifetime time.Duration) {
	if old, err := r.Cookie(name); err == nil {
		s.cookies.remove(old.Value)
	}
	behindTLSProxy := strings.HasPrefix(r.Header.Get("Origin"), "https:")
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(lifetime.Seconds()),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil || behindTLSProxy})
}

func (s *Server) logIn(w http.ResponseWriter, r *request) {
	v, err := s.shown()
	var given struct{ User, Password string }
	if err == nil && json.Unmarshal(r.body, &given) != nil { // its error could quote the password
		err = refusef(http.StatusBadRequest, `send {"user": NAME, "password": PASSWORD}`)
	}
	if err != nil {
		reply(w, nil, err)
		return
	}
	session, err := v.Access.LoginPassword(r.Context(), originOf(r.Request), given.User, given.Password)
	if err == nil {
		s.replaceCookie(w, r, v.cookieName(), s.cookies.add(session.Account(), time.Now()), cookieLifetime)
	}
	reply(w, []byte("{}"), loginRefusal(w, r.Request, err))
}

func (s *Server) logOut(w http.ResponseWriter, r *request) {
	v, err := s.shown()
	if err == nil {
		s.replaceCookie(w, r, v.cookieName(), "", -time.Second)
	}
	reply(w, []byte("{}"), err)
}

package clientconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	access "millrace/access/sasl"
	"millrace/internal/textfile"
	"millrace/meta/config"
)

func (c *Config) loadSASL(file config.Settings) (m sasl.Mechanism, _ error) {
	jaas := access.JAASOptions(file["sasl.jaas.config"].Value)
	user, password := cmp.Or(jaas["username"], file["sasl.username"].Value), cmp.Or(jaas["password"], file["sasl.password"].Value)
	if path := file["sasl.password.file"].Value; password == "" && path != "" {
		text, err := textfile.Read(path, fileBytesMax)
		if err != nil {
			return nil, fmt.Errorf("sasl.password.file: %w", err)
		}
		password = strings.TrimSpace(string(text))
	}
	switch name := strings.ToUpper(cmp.Or(file["sasl.mechanism"].Value, file["sasl.mechanisms"].Value)); name {
	case "PLAIN":
		m = plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		m = scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		m = scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	case "OAUTHBEARER":
		return loadOAuth(file, jaas)
	default:
		return nil, fmt.Errorf("sasl.mechanism %q is not SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER", name)
	}
	if user == "" || password == "" {
		return nil, errors.New(`the login needs username="..." and password="..." in sasl.jaas.config, ` +
			"or sasl.username and sasl.password; a JAAS file in KAFKA_OPTS is not read")
	}
	c.User, c.Password = user, config.Secret(password)
	return m, nil
}

// loadOAuth returns a mechanism that gets each token from a file or through a client credentials grant (KIP-768).
func loadOAuth(file config.Settings, jaas map[string]string) (sasl.Mechanism, error) {
	get := func(name string) string { return file["sasl.oauthbearer."+name].Value }
	endpoint, err := url.Parse(get("token.endpoint.url"))
	if err != nil || endpoint.Scheme != "file" && endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url: the provider's URL, or file:PATH of a token")
	}
	id := cmp.Or(get("client.credentials.client.id"), get("client.id"), jaas["clientId"])
	secret := cmp.Or(get("client.credentials.client.secret"), get("client.secret"), jaas["clientSecret"])
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		if endpoint.Scheme == "file" {
			token, err := textfile.Read(cmp.Or(endpoint.Opaque, endpoint.Path), fileBytesMax)
			return oauth.Auth{Token: strings.TrimSpace(string(token))}, err
		}
		token, err := requestToken(ctx, endpoint, id, secret, cmp.Or(get("scope"), jaas["scope"]))
		return oauth.Auth{Token: token}, err
	}), nil
}

func requestToken(ctx context.Context, endpoint *url.URL, id, secret, scope string) (string, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if scope != "" {
		form.Set("scope", scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(id, secret)
	resp, err := (&http.Client{Timeout: 30 * time.Second}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var grant struct {
		Token string `json:"access_token"`
	}
	if json.NewDecoder(io.LimitReader(resp.Body, fileBytesMax)).Decode(&grant) != nil || grant.Token == "" {
		return "", fmt.Errorf("%s gave no token (%s): check the client id, secret and scope", endpoint.Redacted(), resp.Status)
	}
	return grant.Token, nil
}

// Package kubernetes makes the two calls to Kubernetes' API that the Helm chart needs, from inside a Pod. They are here because the
// image has neither a shell nor kubectl, and they use plain HTTP because Kubernetes' client library is larger than the broker.
package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	requestTimeout   = 30 * time.Second
	responseBytesMax = 8 << 20
)

var errConflict = errors.New("it already exists")

// Client calls the API server as a service account.
type Client struct {
	http                     *http.Client
	server, token, namespace string
}

// Open reads the files token, ca.crt and namespace in accountDir, and the server's address from a Pod's environment.
func Open(accountDir string, environ []string) (*Client, error) {
	variables := map[string]string{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		variables[name] = value
	}
	host, port := variables["KUBERNETES_SERVICE_HOST"], variables["KUBERNETES_SERVICE_PORT"]
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set: run this command in a Pod")
	}
	files := map[string]string{}
	for _, name := range []string{"token", "ca.crt", "namespace"} {
		text, err := os.ReadFile(filepath.Join(accountDir, name))
		if err != nil {
			return nil, fmt.Errorf("service account: %w; mount its token, ca.crt and namespace there", err)
		}
		files[name] = strings.TrimSpace(string(text))
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(files["ca.crt"])) {
		return nil, fmt.Errorf("service account: %s holds no certificate", filepath.Join(accountDir, "ca.crt"))
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	return &Client{&http.Client{Transport: transport, Timeout: requestTimeout},
		"https://" + net.JoinHostPort(host, port), files["token"], files["namespace"]}, nil
}

// CreateSecret creates a Secret in the account's namespace. It reports false, and changes nothing, if there is one of that name.
func (c *Client) CreateSecret(ctx context.Context, name string, data map[string]string) (created bool, err error) {
	body, _ := json.Marshal(map[string]any{ // Maps of strings always encode.
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name}, "stringData": data,
	})
	_, err = c.call(ctx, http.MethodPost, "/api/v1/namespaces/"+url.PathEscape(c.namespace)+"/secrets", body)
	if err != nil && !errors.Is(err, errConflict) {
		return false, fmt.Errorf("create the Secret %s: %w", name, err)
	}
	return err == nil, nil
}

// NodeLabel returns the value of a Node's label. It is an error if the label is missing or empty.
func (c *Client) NodeLabel(ctx context.Context, node, label string) (string, error) {
	var object struct {
		Metadata struct{ Labels map[string]string }
	}
	body, err := c.call(ctx, http.MethodGet, "/api/v1/nodes/"+url.PathEscape(node), nil)
	if err == nil {
		err = json.Unmarshal(body, &object)
	}
	if err != nil {
		return "", fmt.Errorf("read the Node %s: %w", node, err)
	}
	if object.Metadata.Labels[label] == "" {
		return "", fmt.Errorf("the Node %s has no label %s: add it with `kubectl label node %[1]s %[2]s=VALUE`", node, label)
	}
	return object.Metadata.Labels[label], nil
}

func (c *Client) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	switch {
	case response.StatusCode == http.StatusConflict:
		return nil, errConflict
	case response.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message string }
		_ = json.Unmarshal(answer, &status) // A proxy's error has no such form, and its status line has to do.
		return nil, errors.New(cmp.Or(status.Message, response.Status))
	}
	return answer, err
}

package secure

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"millrace/access/certs"
	"millrace/cmd/owner"
	"millrace/cmd/settings"
	"millrace/meta/config"
)

// The names of the properties files that users pass to the broker and to the admin commands.
const (
	BrokerProperties = "broker.properties"
	AdminProperties  = "admin.properties"
)

const (
	authorityFile  = "ca.pem"
	authorityKey   = "ca.key"
	clientTemplate = "client.properties"
	brokerKeystore = "broker.pem"
	clusterSecret  = "cluster.secret"

	authorityYears = 20
)

// Directory holds a certificate authority (CA) and the files issued with it. Use a new value for each operation.
type Directory struct {
	Path  string
	Wrote func(path, what string) // Called for each file written, with a description.

	authority tls.Certificate
	files     []file // Files still to be written.
}

type file struct {
	name, what string
	content    []byte
}

func (d *Directory) path(name ...string) string { return filepath.Join(d.Path, filepath.Join(name...)) }

func (d *Directory) has(name ...string) bool {
	_, err := os.Lstat(d.path(name...))
	return err == nil
}

// Create writes a new directory, or adds the missing nodes to an existing cluster's directory. It returns the nodes that it
// wrote.
func (d *Directory) Create(nodes []Node) (added []Node, err error) {
	var common shared
	var secret []byte
	if existing := d.nodeDirs(); nodes[0].Dir != "" && len(existing) > 0 {
		common, secret, err = d.extend(nodes, existing)
	} else {
		common, secret, err = d.found(nodes)
	}
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if d.has(n.Dir, BrokerProperties) {
			continue
		}
		added = append(added, n)
		if err := d.issueBroker(n.Dir, n.Names); err != nil {
			return nil, err
		}
		if n.Peer != "" {
			d.files = append(d.files, file{filepath.Join(n.Dir, clusterSecret), "the secret that the nodes share", secret})
		}
		properties := brokerProperties(n, nodes, common, certs.ChainPEM(d.authority))
		d.files = append(d.files, file{filepath.Join(n.Dir, BrokerProperties), "settings of " + n.address(), properties})
	}
	if len(added) == 0 {
		return nil, d.errExists(filepath.Join(nodes[0].Dir, BrokerProperties))
	}
	return added, d.writeNew()
}

// found creates the CA, the super user and the cluster secret of a new directory.
func (d *Directory) found(nodes []Node) (_ shared, secret []byte, err error) {
	d.authority, err = certs.NewAuthority("millrace authority "+rand.Text()[:8], time.Now().AddDate(authorityYears, 0, 0))
	if err != nil {
		return shared{}, nil, err
	}
	key, err := certs.KeystorePEM(d.authority)
	public, password := certs.ChainPEM(d.authority), rand.Text()
	d.files = []file{
		{authorityKey, "the certificate authority's key: keep it safe, brokers do not need it", key},
		{authorityFile, "the CA certificate that clients trust", public},
		{clientTemplate, "client settings without a login", clientProperties(nodes, public)},
		{AdminProperties, "client settings with the password of the super user " + adminUser, adminProperties(nodes, public, password)},
	}

	common := shared{users: bootstrapUsers(password)}
	return common, []byte(rand.Text() + rand.Text() + "\n"), err
}

// nodeDirs returns the directories of the nodes that have settings, in the order in which they were added.
func (d *Directory) nodeDirs() (dirs []string) {
	matches, _ := fs.Glob(os.DirFS(d.Path), "node*/"+BrokerProperties) // the pattern is valid
	for _, name := range matches {
		if dir := filepath.Dir(name); regexp.MustCompile(`^node\d+$`).MatchString(dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.SortStableFunc(dirs, func(a, b string) int { return len(a) - len(b) }) // node10 comes after node9.
	return dirs
}

// extend loads the shared settings, the cluster secret and the CA, which new nodes share with the first existing node.
func (d *Directory) extend(nodes []Node, existing []string) (_ shared, secret []byte, err error) {
	first, err := settings.ReadProperties(d.path(existing[0], BrokerProperties), nil)
	if err != nil {
		return shared{}, nil, err
	}
	// Only the newest node's settings list all nodes, since no file is replaced.
	newest, err := settings.ReadProperties(d.path(existing[len(existing)-1], BrokerProperties), nil)
	if err != nil {
		return shared{}, nil, err
	}
	known := newest["controller.quorum.bootstrap.servers"].Value
	for i, peer := range strings.Split(known, ",") {
		if i >= len(nodes) || nodes[i].Peer != peer {
			return shared{}, nil, fmt.Errorf("%s is for the cluster %s: add new nodes at the end of that list, or name another --dir",
				d.Path, known)
		}
	}
	secret, err = os.ReadFile(d.path(existing[0], clusterSecret))
	common := shared{first["millrace.bootstrap.users"].Value, first[config.MinInsyncReplicas].Value}
	return common, secret, cmp.Or(err, d.loadAuthority())
}

// AddClient issues a certificate for the principal User:CN=name.
func (d *Directory) AddClient(name string) error {
	if !regexp.MustCompile(`^[\w.@-]{1,64}$`).MatchString(name) {
		return fmt.Errorf("client name %q must be 1 to 64 of the characters a-z A-Z 0-9 . _ - @", name)
	}
	if err := d.loadAuthority(); err != nil {
		return err
	}
	if err := d.issue("client-"+name+".pem", name, nil); err != nil {
		return err
	}
	return d.writeNew()
}

// Renew replaces each keystore with one that has a new key and the same names. Broker keystores also get moreNames, and are
// issued again if they are missing.
func (d *Directory) Renew(moreNames []string) error {
	if err := d.loadAuthority(); err != nil {
		return err
	}
	for _, pattern := range []string{brokerKeystore, "node*/" + brokerKeystore, "client-*.pem"} {
		matches, _ := fs.Glob(os.DirFS(d.Path), pattern) // the patterns are valid
		for _, name := range matches {
			old, err := certs.ReadKeyPair(d.path(name))
			if err == nil {
				err = old.Leaf.CheckSignatureFrom(d.authority.Leaf)
			}
			if err != nil {
				return fmt.Errorf("%s is not a keystore of this authority (%w): move it away to renew the others", d.path(name), err)
			}
			hosts := old.Leaf.DNSNames
			for _, ip := range old.Leaf.IPAddresses {
				hosts = append(hosts, ip.String())
			}
			if len(hosts) > 0 {
				hosts = append(hosts, moreNames...)
			}
			if err := d.issue(name, old.Leaf.Subject.CommonName, hosts); err != nil {
				return err
			}
		}
	}
	if err := d.replaceMissing(moreNames); err != nil {
		return err
	}
	if len(d.files) == 0 {
		return fmt.Errorf("%s has no %s to renew: copy it back from the broker", d.Path, brokerKeystore)
	}
	for _, f := range d.files {
		if err := d.write(f); err != nil {
			return err
		}
		d.Wrote(d.path(f.name), f.what)
	}
	return nil
}

// replaceMissing issues a keystore for the advertised names of each broker whose keystore is missing.
func (d *Directory) replaceMissing(moreNames []string) error {
	nodes, _ := fs.Glob(os.DirFS(d.Path), "node*") // the pattern is valid
	for _, dir := range append(nodes, "") {
		if !d.has(dir, BrokerProperties) || d.has(dir, brokerKeystore) {
			continue
		}
		properties, err := settings.ReadProperties(d.path(dir, BrokerProperties), nil)
		if err != nil {
			return err
		}
		var names []string
		for listener := range strings.SplitSeq(properties["advertised.listeners"].Value, ",") {
			_, address, _ := strings.Cut(listener, "://")
			if host, _, _ := net.SplitHostPort(strings.TrimSpace(address)); host != "" {
				names = append(names, host)
			}
		}
		names = append(names, moreNames...)
		if len(names) == 0 {
			return fmt.Errorf("%s is missing, and the settings beside it advertise no name: give one with --host",
				d.path(dir, brokerKeystore))
		}
		if err := d.issueBroker(dir, names); err != nil {
			return err
		}
		d.files[len(d.files)-1].what += "; it was missing, so its names are only " + strings.Join(names, ", ") + " and localhost"
	}
	return nil
}

func (d *Directory) loadAuthority() (err error) {
	d.authority, err = certs.ReadKeyPair(d.path(authorityKey))
	if err != nil {
		return fmt.Errorf("the authority's key: %w; --dir names the directory that `millrace secure` wrote", err)
	}
	trusted := x509.NewCertPool()
	if public, _ := os.ReadFile(d.path(authorityFile)); trusted.AppendCertsFromPEM(public) { // ca.pem is optional here
		_, err := d.authority.Leaf.Verify(x509.VerifyOptions{Roots: trusted, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		if _, foreign := errors.AsType[x509.UnknownAuthorityError](err); foreign {
			return fmt.Errorf("%s is not the key of %s: put back the files that were written together",
				d.path(authorityKey), d.path(authorityFile))
		}
	}
	if expires := d.authority.Leaf.NotAfter; expires.Before(time.Now().AddDate(1, 0, 0)) {
		return fmt.Errorf("the authority expires on %s: create a new one in another --dir", expires.Format(time.DateOnly))
	}
	return nil
}

func (d *Directory) issueBroker(dir string, names []string) error {
	return d.issue(filepath.Join(dir, brokerKeystore), names[0], slices.Concat(names, []string{"localhost", "127.0.0.1", "::1"}))
}

func (d *Directory) issue(name, subject string, hosts []string) error {
	expires := time.Now().AddDate(1, 0, 0)
	slices.Sort(hosts)
	pair, err := certs.Issue(d.authority, pkix.Name{CommonName: subject[:min(len(subject), 64)]}, expires, slices.Compact(hosts)...)
	if err != nil {
		return err
	}
	content, err := certs.KeystorePEM(pair)
	d.files = append(d.files, file{name, "key and certificate of " + subject + ", valid until " + expires.Format(time.DateOnly), content})
	return err
}

func (d *Directory) errExists(name string) error {
	return fmt.Errorf("%s already exists, and nothing was changed: --renew makes new certificates, --dir names another directory",
		d.path(name))
}

// writeNew writes all files or none, and replaces nothing.
func (d *Directory) writeNew() error {
	for _, f := range d.files {
		if d.has(f.name) {
			return d.errExists(f.name)
		}
	}
	for i, f := range d.files {
		if err := d.write(f); err != nil {
			for _, written := range d.files[:i] {
				os.Remove(d.path(written.name))
			}
			return fmt.Errorf("%w; name a writable --dir", err)
		}
	}
	for _, f := range d.files {
		d.Wrote(d.path(f.name), f.what)
	}
	return nil
}

// write replaces a file atomically, so that a broker never reads half of it. A replaced file keeps its owner and mode. A new
// file for a broker gets the owner of its directory, so that the broker can read it after a run as root.
func (d *Directory) write(f file) error {
	path := d.path(f.name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), ".new-*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	_, err = temp.Write(f.content)
	if old, missing := os.Stat(path); missing == nil {
		was := old.Sys().(*syscall.Stat_t)
		err = errors.Join(err, temp.Chown(int(was.Uid), int(was.Gid)), temp.Chmod(old.Mode()))
	} else if slices.Contains([]string{BrokerProperties, brokerKeystore, clusterSecret}, filepath.Base(path)) {
		if filepath.Dir(f.name) != "." {
			err = errors.Join(err, owner.Inherit(filepath.Dir(path)))
		}
		err = errors.Join(err, owner.Inherit(temp.Name()))
	} else if f.name == authorityFile || f.name == clientTemplate {
		err = errors.Join(err, temp.Chmod(0o644))
	}
	if err = errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	return os.Rename(temp.Name(), path)
}

package chart

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
)

// volumeDir returns where a volume's files are. A claim's directory goes by its UID, so a deleted claim loses its data.
func (p *pod) volumeDir(name string) string {
	for _, v := range p.Spec.Volumes {
		if v.Name == name && v.PersistentVolumeClaim != nil {
			var claim object
			p.report(p.get("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName, &claim))
			return filepath.Join(p.dir, "claims", claim.Metadata.UID)
		}
	}
	return filepath.Join(p.dir, p.link, name)
}

func (p *pod) get(resource, name string, into *object) error {
	return p.call("GET", "/api/v1/namespaces/"+p.Metadata.Namespace+"/"+resource+"/"+name, "", into)
}

func (p *pod) writeVolumes() error {
	for _, v := range p.Spec.Volumes {
		dir, content, mode := p.volumeDir(v.Name), map[string]string{}, os.FileMode(0o644)
		if err := cmp.Or(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup),
			os.Chmod(dir, 0o775|os.ModeSetgid)); err != nil {
			return err
		}
		for _, s := range append(v.Projected.Sources, v.source) {
			files, err := p.read(s, dir)
			if err != nil {
				return err
			}
			maps.Copy(content, files)
		}
		if v.Secret != nil {
			mode = os.FileMode(v.Secret.DefaultMode)
		}
		if len(content) > 0 {
			if err := publish(dir, content, mode); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *pod) read(s source, dir string) (map[string]string, error) {
	var o object
	var err error
	switch {
	case s.DownwardAPI != nil:
		return map[string]string{"namespace": p.Metadata.Namespace}, nil
	case s.ServiceAccountToken != nil:
		return p.readToken(dir)
	case s.ConfigMap != nil:
		err = p.get("configmaps", s.ConfigMap.Name, &o)
	case s.Secret != nil:
		err = p.get("secrets", s.Secret.SecretName, &o)
		for key, encoded := range o.Data {
			text, _ := base64.StdEncoding.DecodeString(encoded)
			o.Data[key] = string(text)
		}
	default:
		return nil, nil
	}
	wanted := cmp.Or(s.ConfigMap, s.Secret)
	if errors.Is(err, errNotFound) && wanted.Optional {
		return nil, nil
	}
	if len(wanted.Items) == 0 {
		return o.Data, err
	}
	chosen := map[string]string{}
	for _, item := range wanted.Items {
		chosen[item.Path] = o.Data[item.Key]
	}
	return chosen, err
}

func (p *pod) readToken(dir string) (map[string]string, error) {
	if token, err := os.ReadFile(dir + "/token"); err == nil {
		return map[string]string{"token": string(token)}, nil
	}
	var request struct{ Status struct{ Token string } }
	err := p.call("POST", "/api/v1/namespaces/"+p.Metadata.Namespace+"/serviceaccounts/"+p.Spec.ServiceAccountName+"/token",
		`{"spec": {}}`, &request)
	return map[string]string{"token": request.Status.Token}, err
}

// publish lays out files as a kubelet does: each is a link through ..data, which one rename points at the new version.
func publish(dir string, content map[string]string, mode os.FileMode) error {
	version := fmt.Sprintf("..%.8x", sha256.Sum256(fmt.Append(nil, content)))
	if current, _ := os.Readlink(dir + "/..data"); current == version {
		return nil
	}
	err := os.MkdirAll(filepath.Join(dir, version), 0o755)
	for name, text := range content {
		err = cmp.Or(err, os.WriteFile(filepath.Join(dir, version, name), []byte(text), mode))
		_ = os.Symlink("..data/"+name, filepath.Join(dir, name)) // An earlier version may have made it.
	}
	return cmp.Or(err, os.Symlink(version, dir+"/..next"), os.Rename(dir+"/..next", dir+"/..data"))
}

package applycmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/access/scram"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
	"millrace/cmd/clientconfig"
	"millrace/internal/textfile"
)

func passwordItem() strimzi.Item { return strimzi.Item{Type: strimzi.Password} }

// readPasswords looks up the password of each user that has one, and notes those that it cannot find.
func (r *applier) readPasswords() error {
	if info, err := os.Stat(r.secrets); r.secrets != "" && (err != nil || !info.IsDir()) {
		return fmt.Errorf("--secrets %s is not a directory", r.secrets)
	}
	var faults []strimzi.Note
	variables := map[string]strimzi.Secret{}
	for _, d := range r.files.Resources {
		if d.Mode != strimzi.Managed || !d.Items.Has(passwordItem()) {
			continue
		}
		switch password, err := r.lookUpPassword(d.Secret, variables); {
		case err != nil:
			faults = append(faults, strimzi.Note{Place: d.PlaceOf(passwordItem()), Text: fmt.Sprintf("the password of %s: %v", d.ID, err)})
		case password == "":
			r.missing = append(r.missing, d)
		default:
			r.passwords[d.Name] = password
		}
	}
	if len(faults) > 0 {
		return r.refuse(faults)
	}
	return nil
}

// lookUpPassword returns "" if the password is in neither place. used holds the secret that each variable has been read for.
func (r *applier) lookUpPassword(secret strimzi.Secret, used map[string]strimzi.Secret) (string, error) {
	if r.secrets != "" && secret.Path() != "" {
		path := filepath.Join(r.secrets, secret.Path())
		if text, err := textfile.Read(path, base.PasswordBytesMax); err == nil {
			return onePassword(path, text)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	variable := secret.Variable()
	for _, pair := range r.Environ {
		if text, ok := strings.CutPrefix(pair, variable+"="); ok {
			if other, ok := used[variable]; ok && (other.Name != secret.Name || other.Key != secret.Key) {
				return "", fmt.Errorf("%s also stands for key %s of Secret %s: rename one, or use --secrets", variable, other.Key, other.Name)
			}
			used[variable] = secret
			return onePassword(variable, []byte(text))
		}
	}
	return "", nil
}

func onePassword(source string, text []byte) (string, error) {
	password, ok := base.ParsePassword(text)
	if !ok {
		return "", fmt.Errorf("%s must hold one line of 1 to %d bytes", source, base.PasswordBytesMax)
	}
	return password, nil
}

// missingPasswords returns a fault for each password that is needed and was not found. A dry run only warns, so that a review
// needs no secrets.
func (r *applier) missingPasswords() (faults []strimzi.Note) {
	kept := 0
	for _, d := range r.missing {
		if !d.Secret.Explicit && r.cluster.Resources[d.ID].Has(passwordItem()) {
			kept++
			continue
		}
		text := fmt.Sprintf("%s needs a password: set %s", d.ID, d.Secret.Variable())
		if path := d.Secret.Path(); path != "" && r.secrets != "" {
			text += ", or write it to " + filepath.Join(r.secrets, path)
		} else if path != "" {
			text += ", or write it to DIR/" + path + " and pass --secrets DIR"
		}
		faults = append(faults, strimzi.Note{Place: d.PlaceOf(passwordItem()), Text: text})
	}
	if kept > 0 {
		fmt.Fprintf(r.Err, "note: keeping the password of %s, for which none is given\n", base.Count(int64(kept), "existing user"))
	}
	if r.dryRun {
		r.warn(faults)
		return nil
	}
	return faults
}

// checkPasswords finds out which of the given passwords the cluster has. No API tells, so it logs in with each.
func (r *applier) checkPasswords(ctx context.Context, users []remote.UserRow) error {
	access, err := r.client.Access(ctx)
	if err != nil {
		return err
	}
	var disabled []string // the mechanisms that the listener has refused
	for _, user := range users {
		password, given := r.passwords[user.User]
		if !given {
			continue
		}
		state := strimzi.PasswordUnchecked
		if !slices.Contains(user.Mechanisms, scram.SHA512.String()) {
			state = strimzi.PasswordDiffers
		}
		for _, mechanism := range user.Mechanisms {
			if access.SASL == nil || state == strimzi.PasswordDiffers || slices.Contains(disabled, mechanism) {
				continue
			}
			switch err := r.logIn(ctx, access, scram.Named(mechanism), saslscram.Auth{User: user.User, Pass: password}); {
			case err == nil:
				state = strimzi.PasswordMatches
			case errors.Is(err, kerr.SaslAuthenticationFailed):
				state = strimzi.PasswordDiffers
			case errors.Is(err, kerr.UnsupportedSaslMechanism):
				disabled = append(disabled, mechanism)
			default:
				return fmt.Errorf("check the password of user %s: %w", user.User, err)
			}
		}
		r.cluster.Set(strimzi.ID{Kind: strimzi.User, Name: user.User}, passwordItem(), state)
	}
	return nil
}

// logIn tries one SCRAM login, at the first bootstrap server that answers. SCRAM does not send the password.
func (r *applier) logIn(ctx context.Context, access clientconfig.Config, mechanism scram.Mechanism, auth saslscram.Auth) error {
	login := auth.AsSha512Mechanism()
	if mechanism == scram.SHA256 {
		login = auth.AsSha256Mechanism()
	}
	dialer := &remote.Prober{Timeout: r.client.Timeout, Access: access}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.session.Raw.OptValue(kgo.SeedBrokers).([]string)...), kgo.ClientID(remote.ClientID),
		kgo.Dialer(dialer.Dial), kgo.SASL(login))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		bounded, cancel := context.WithTimeout(ctx, r.client.Timeout)
		_, err = broker.Request(bounded, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
		cancel()
		if err == nil || errors.As(err, new(*kerr.Error)) {
			break
		}
	}
	return err
}

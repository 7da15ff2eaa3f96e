package settings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/access/scram"
	"millrace/internal/textfile"
	"millrace/meta/config"
)

// takeBitnami consumes the variables with which Bitnami's image sets up users and TLS, and returns the settings that they
// imply. That image's default user and password are not applied, because they are public.
func (v variables) takeBitnami() (config.Settings, error) {
	found := config.Settings{}
	isBitnami := slices.ContainsFunc(slices.Collect(maps.Keys(v)), func(name string) bool { return strings.HasPrefix(name, bitnamiPrefix) })
	var faults []error
	for _, name := range []string{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS", "KAFKA_CERTIFICATE_PASSWORD"} {
		if file := v.take(name + "_FILE"); file.Value != "" {
			text, err := textfile.Read(file.Value, valueFileBytesMax)
			v[name] = strings.TrimSpace(string(text))
			if err != nil {
				faults = append(faults, fmt.Errorf("%s: %w", file.Origin, err))
			}
		}
	}
	usesSASL := strings.Contains(strings.ToUpper(v[bitnamiPrefix+"LISTENERS"]+v[bitnamiPrefix+"LISTENER_SECURITY_PROTOCOL_MAP"]), "SASL_")
	if users, passwords := v.take("KAFKA_CLIENT_USERS"), v.take("KAFKA_CLIENT_PASSWORDS"); usesSASL || !isBitnami {
		faults = append(faults, addUsers(found, users, passwords))
	}
	if usesSASL {
		found["sasl.enabled.mechanisms"] = config.Setting{Value: "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", Origin: originBitnami}
	}
	faults = append(faults, v.takeCertificates(found, isBitnami))
	return found, errors.Join(faults...)
}

const originBitnami = "default with KAFKA_CFG_*"

// addUsers adds the users for PLAIN, which reads them at every start, and for SCRAM, which stores them at the first start only.
func addUsers(found config.Settings, users, passwords config.Setting) error {
	split := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	}
	names, secrets := split(users.Value), split(passwords.Value)
	if len(names) != len(secrets) {
		return fmt.Errorf("KAFKA_CLIENT_USERS has %d names and KAFKA_CLIENT_PASSWORDS %d passwords: "+
			"give one for each, separated by commas", len(names), len(secrets))
	}
	if len(names) == 0 {
		return nil
	}
	module, verifiers := "org.apache.kafka.common.security.plain.PlainLoginModule required", []string{}
	for i, name := range names {
		if strings.ContainsAny(name, `="'`) {
			return fmt.Errorf("%s: the name %q has a quote or an equals sign; create this user with `millrace user create`",
				users.Origin, name)
		}
		module += " user_" + name + `="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(secrets[i]) + `"`
		for _, m := range []scram.Mechanism{scram.SHA256, scram.SHA512} {
			verifiers = append(verifiers, scram.FormatUser(name, scram.New(m, secrets[i])))
		}
	}
	found["sasl.jaas.config"] = config.Setting{Value: module + ";", Origin: users.Origin}
	found["millrace.bootstrap.users"] = config.Setting{Value: strings.Join(verifiers, ","), Origin: users.Origin}
	return nil
}

// takeCertificates looks for the keystore and truststore at the paths where Bitnami's image mounts them. As in that image,
// clients then need a certificate by default.
func (v variables) takeCertificates(found config.Settings, isBitnami bool) error {
	password, kind, clientAuth := v.take("KAFKA_CERTIFICATE_PASSWORD"), v.take("KAFKA_TLS_TYPE"), v.take("KAFKA_TLS_CLIENT_AUTH")
	dirs := []string{v.take("KAFKA_CERTS_DIR").Value, "/bitnami/kafka/config/certs", "/opt/bitnami/kafka/config/certs"}
	truststore := v.take("KAFKA_TLS_TRUSTSTORE_FILE")
	for variable := range v {
		if m := regexp.MustCompile(`^KAFKA_TLS_(\w+)_CLIENT_AUTH$`).FindStringSubmatch(variable); m != nil {
			found["listener.name."+strings.ToLower(m[1])+".ssl.client.auth"] = v.take(variable)
		}
	}
	if clientAuth.Value != "" {
		found["ssl.client.auth"] = clientAuth
	}
	files := map[string]string{"keystore.jks": "keystore.location", "truststore.jks": "truststore.location"}
	passwords := []string{"keystore", "truststore"}
	switch strings.ToUpper(kind.Value) {
	case "PEM":
		files = map[string]string{
			"keystore.pem":   "keystore.certificate.chain.file",
			"keystore.key":   "keystore.key.file",
			"truststore.pem": "truststore.location",
		}
		passwords = []string{"key"}
	case "JKS", "":
	default:
		return fmt.Errorf("%s: %q is neither JKS nor PEM", kind.Origin, kind.Value)
	}
	mounted := false
	for file, name := range files {
		for _, dir := range dirs {
			path := filepath.Join(dir, "kafka."+file)
			if _, err := os.Stat(path); isBitnami && dir != "" && !errors.Is(err, os.ErrNotExist) {
				found["ssl."+name], mounted = config.Setting{Value: path, Origin: originBitnami}, true
				break
			}
		}
	}
	if truststore.Value != "" {
		found["ssl.truststore.location"] = truststore
	}
	if mounted {
		found["ssl.client.auth"] = cmp.Or(found["ssl.client.auth"], config.Setting{Value: "required", Origin: originBitnami})
	}
	for _, store := range passwords {
		if password.Value != "" {
			found["ssl."+store+".password"] = password
		}
	}
	return nil
}

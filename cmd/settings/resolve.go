package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"millrace/internal/textfile"
	"millrace/meta/config"
)

const providers = "config.providers"

// resolveProviders replaces each ${PROVIDER:[PATH:]KEY} of a declared config provider (KIP-421) and removes the declarations.
func resolveProviders(settings config.Settings, environ []string) error {
	declared, ok := settings[providers]
	if !ok {
		return nil
	}
	classes := map[string]string{}
	for name := range strings.SplitSeq(declared.Value, ",") {
		name = strings.TrimSpace(name)
		classes[name] = settings[providers+"."+name+".class"].Value
	}
	maps.DeleteFunc(settings, func(name string, _ config.Setting) bool {
		return name == providers || strings.HasPrefix(name, providers+".") && strings.HasSuffix(name, ".class")
	})
	var faults []error
	reference := regexp.MustCompile(`\$\{([^}:]+):(?:([^}:]*):)?([^}]*)\}`)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		s := settings[name]
		s.Value = reference.ReplaceAllStringFunc(s.Value, func(text string) string {
			parts := reference.FindStringSubmatch(text)
			class, ok := classes[parts[1]]
			if !ok {
				return text
			}
			value, err := provide(class, parts[2], parts[3], environ)
			if err != nil {
				faults = append(faults, fmt.Errorf("%s: %s in %s: %w", s.Origin, text, name, err))
			}
			return value
		})
		settings[name] = s
	}
	return errors.Join(faults...)
}

// provide resolves one reference as the three config providers that ship with Kafka do.
func provide(class, path, key string, environ []string) (string, error) {
	switch strings.TrimPrefix(class, "org.apache.kafka.common.config.provider.") {
	case "EnvVarConfigProvider":
		for _, pair := range environ {
			if value, ok := strings.CutPrefix(pair, key+"="); ok {
				return value, nil
			}
		}
		return "", errors.New("the variable is not set")
	case "DirectoryConfigProvider":
		text, err := textfile.Read(filepath.Join(path, key), fileBytesMax)
		return string(text), err
	case "FileConfigProvider":
		text, err := textfile.Read(path, fileBytesMax)
		if err != nil {
			return "", err
		}
		found, err := parseFile(path, string(text))
		if _, ok := found[key]; !ok && err == nil {
			err = errors.New("the file has no such key")
		}
		return found[key].Value, err
	}
	return "", fmt.Errorf("class %q cannot be loaded: "+
		"use Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider", class)
}

// resolveOverrides replaces the host names in max.connections.per.ip.overrides by their addresses.
func resolveOverrides(settings config.Settings) error {
	const name = "max.connections.per.ip.overrides"
	s, ok := settings[name]
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var resolved []string
	for element := range strings.SplitSeq(s.Value, ",") {
		host, count, _ := strings.Cut(strings.TrimSpace(element), ":")
		if _, err := netip.ParseAddr(host); err == nil || strings.Count(element, ":") != 1 {
			resolved = append(resolved, element)
			continue
		}
		addresses, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return fmt.Errorf("%s: %s: %w; correct the name or give its address", s.Origin, name, err)
		}
		for _, address := range addresses {
			resolved = append(resolved, address+":"+count)
		}
	}
	s.Value = strings.Join(resolved, ",")
	settings[name] = s
	return nil
}

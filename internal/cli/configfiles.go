package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/login/oauth"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

// fileCheck loads the files that some flags name. It runs if all of them are set, and gets their values.
type fileCheck struct {
	flags []string
	load  func(values []string) error
	// command is set if other commands use the flags for something else.
	command string
}

func fileChecks() []fileCheck {
	one := func(flag string, load func(string) error) fileCheck {
		return fileCheck{flags: []string{flag}, load: func(v []string) error { return load(v[0]) }}
	}
	pair := func(v []string) error { return tlsfiles.CheckPair(v[0], v[1]) }
	properties := func(v []string) error { _, err := kafkaclient.Load(v[0]); return err }
	return []fileCheck{
		one("token-file", access.CheckFile),
		one("token-from", func(file string) error { _, err := access.FromFile(file); return err }),
		{flags: []string{"tls-cert", "tls-key"}, load: pair},
		{flags: []string{"client-cert", "client-key"}, load: pair},
		one("tls-client-ca", tlsfiles.CheckAuthorities),
		one("kafka-client-ca", tlsfiles.CheckAuthorities),
		one("kafka-oidc-keys", func(v string) error { return oauth.Config{Keys: v}.CheckFiles() }),
		one("kafka-oidc-keys-token-from", func(v string) error { return oauth.Config{TokenFile: v}.CheckFiles() }),
		one("kafka-oidc-ca", func(v string) error { return oauth.Config{CAFile: v}.CheckFiles() }),
		one("ca", tlsfiles.CheckAuthorities),
		{flags: []string{"store"}, load: node.CheckStoreFiles},
		one("schema-registry", checkRegistryCA),
		one("catalog", node.CheckCatalogFiles),
		{flags: []string{"from"}, load: properties, command: "topics import"},
		{flags: []string{"to"}, load: properties, command: "topics import"},
	}
}

// fileFaults checks the files of one command, or of all if command is empty. It loads shared files once.
func (a *configureCommands) fileFaults(command string) error {
	var errs []error
	for _, check := range fileChecks() {
		loaded := map[string]bool{}
		for _, c := range a.set.Commands {
			values := check.values(c.Flags)
			key := strings.Join(values, "\x00")
			requested := command == "" || command == c.Path
			namesFiles := check.command == "" || check.command == c.Path
			applies := requested && namesFiles
			sharedSetting := check.command != "" && command == "" && !a.set.HasSection(c.Path)
			if applies && !sharedSetting && len(values) > 0 && !loaded[key] {
				loaded[key] = true
				errs = append(errs, check.faults(values, a.sourcesOf(c.Path, check.flags))...)
			}
		}
	}
	return errors.Join(errs...)
}

// sourcesOf lists where each of the flags was set, because any of them may be the wrong one.
func (a *configureCommands) sourcesOf(command string, flags []string) string {
	sources := make([]string, len(flags))
	for i, name := range flags {
		sources[i] = a.set.Source(command, name).String()
	}
	return strings.Join(slices.Compact(sources), ", ")
}

func (c fileCheck) values(flags *pflag.FlagSet) (values []string) {
	for _, name := range c.flags {
		f := flags.Lookup(name)
		if f == nil || f.Value.String() == "" {
			return nil
		}
		values = append(values, flagValues(f)...)
	}
	return values
}

func flagValues(f *pflag.Flag) []string {
	if many, ok := f.Value.(pflag.SliceValue); ok {
		return many.GetSlice()
	}
	return []string{f.Value.String()}
}

// faults returns one error per line, each with the flags and where they were set.
func (c fileCheck) faults(values []string, source string) (errs []error) {
	err := c.load(values)
	if err == nil {
		return nil
	}
	if slices.ContainsFunc(values, mayBeSecret) {
		err = errors.New("no such file; the value is hidden because it may be a token or a key, so check that it is a path")
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		line = strings.TrimPrefix(line, "--"+c.flags[0]+": ")
		errs = append(errs, fmt.Errorf("--%s (%s): %s", strings.Join(c.flags, ", --"), source, line))
	}
	return errs
}

// mayBeSecret recognises a file's content that was given instead of its path.
func mayBeSecret(value string) bool {
	if _, err := os.Stat(value); err == nil {
		return false
	}
	_, notToken := access.Fixed(value)
	looksLikePath := filepath.IsAbs(value) || strings.Contains(value, ".")
	looksLikeToken := notToken == nil && !looksLikePath
	return looksLikeToken || strings.Contains(value, "-----BEGIN")
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/server/access"
)

// tokenFiles are where a token and its entry are stored. What has no file is printed.
type tokenFiles struct{ addTo, out string }

const addToHelp = "add the entry to this token `file`, which is created if necessary"

// completeTokenFiles applies the default of --add-to. Without --out there is none, because scripts read both printed lines.
func (a *configureCommands) completeTokenFiles(cmd *cobra.Command, files *tokenFiles) error {
	for _, flag := range []string{"add-to", "out"} {
		if a.typed(cmd, flag) && cmd.Flag(flag).Value.String() == "" {
			return usage("--%s is empty; name a file, or omit the flag", flag)
		}
	}
	if files.addTo == "-" || files.out == "-" {
		return usage("--add-to and --out need a file; omit the flag to print its line")
	}
	if files.out != "" && files.addTo == "" {
		files.addTo = a.configuredTokenFile()
	}
	return nil
}

func (a *configureCommands) configuredTokenFile() string {
	return a.setting(a.configuredServer(), "token-file")
}

// store saves the token and calls deliver before it adds the entry, so that no failure leaves a valid entry whose token is lost.
func (f tokenFiles) store(ctx context.Context, entry access.Entry, token string, deliver func() error) error {
	if f.out == "" {
		return f.addEntry(ctx, entry, deliver)
	}
	if err := access.SaveToken(f.out, token); err != nil {
		return fmt.Errorf("no token was created: --out: %w", err)
	}
	if err := f.addEntry(ctx, entry, deliver); err != nil {
		return errors.Join(err, os.Remove(f.out))
	}
	return nil
}

func (f tokenFiles) addEntry(ctx context.Context, entry access.Entry, deliver func() error) error {
	if f.addTo == "" {
		return written(deliver())
	}
	if saved, err := os.Stat(f.out); err == nil {
		if entries, err := os.Stat(f.addTo); err == nil && os.SameFile(saved, entries) {
			return usage("--out %s is also the token file; the token needs a file of its own", f.out)
		}
	}
	if err := access.AddEntry(ctx, f.addTo, entry, deliver); err != nil {
		return fmt.Errorf("no token was added: %w", err)
	}
	return nil
}

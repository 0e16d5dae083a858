package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/server/access"
)

func (a *configureCommands) tokenCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "token",
		Short: "Create bearer tokens and token file entries",
		Long: "A server's --token-file has one line per token, with its name, scopes, limits and hash. The scopes are:\n\n" +
			"  append  append rows\n" +
			"  view    read rows, status and metrics; change nothing\n" +
			"  read    view, and also pull and acknowledge cursors and consumers\n" +
			"  admin   trim, delete and flush; delete through a cache\n\n" +
			"The file is reloaded when it changes, so replace it atomically with mv. A token works only while the file " +
			"has a valid line for it, even if other lines are invalid or none is left.",
	}, a.tokenNewCommand(), a.tokenHashCommand())
}

// tokenFlags are the rights of a new token.
type tokenFlags struct {
	set              *pflag.FlagSet
	scopes, expires  string
	streams, cursors []string
	readStreams      []string

	appendRate, maxReads string
}

func (f *tokenFlags) register(fs *pflag.FlagSet) {
	f.set = fs
	fs.StringVar(&f.scopes, "scopes", "", "comma-separated scopes: append, view, read, admin")
	fs.StringSliceVar(&f.streams, "streams", nil, "allow only the streams that start with one of these comma-separated `prefixes`")
	fs.StringSliceVar(&f.readStreams, "read-streams", nil, "besides --streams, allow only reading of the streams that start with one of these comma-separated `prefixes`")
	fs.StringSliceVar(&f.cursors, "cursors", nil, "allow only the stream cursors that start with one of these comma-separated `prefixes`")
	fs.StringVar(&f.expires, "expires", "", "how long the token is valid, such as 90d, or the time at which it expires (default never)")
	fs.StringVar(&f.appendRate, "append-rate", "", "limit appends to this `size` per second on each server, such as 2MiB (default unlimited)")
	fs.StringVar(&f.maxReads, "max-reads", "", "limit the reads, follows and pulls in flight to this `number` on each server (default unlimited)")
}

func (f *tokenFlags) quota() (q access.Quota, err error) {
	if f.appendRate != "" || f.set.Changed("append-rate") {
		if q.AppendRate, err = access.ParseAppendRate(f.appendRate); err != nil {
			return q, fmt.Errorf("--append-rate %q: %w; omit the flag for no limit", f.appendRate, err)
		}
	}
	if f.maxReads != "" || f.set.Changed("max-reads") {
		if q.MaxReads, err = access.ParseMaxReads(f.maxReads); err != nil {
			return q, fmt.Errorf("--max-reads %q: %w; omit the flag for no limit", f.maxReads, err)
		}
	}
	return q, nil
}

func (f *tokenFlags) entry(name, token string) (access.Entry, error) {
	e, err := access.NewEntry(name, f.scopes, token)
	if err != nil {
		return e, err
	}
	if e.Quota, err = f.quota(); err != nil {
		return e, err
	}
	if e.Streams, err = f.prefixes("streams", f.streams); err != nil {
		return e, err
	}
	if e.ReadStreams, err = f.prefixes("read-streams", f.readStreams); err != nil {
		return e, err
	} else if e.ReadStreams != nil && e.Streams == nil {
		return e, errors.New("--read-streams needs --streams, because the token could otherwise change every stream")
	}
	if e.Cursors, err = f.prefixes("cursors", f.cursors); err != nil || f.expires == "" && !f.set.Changed("expires") {
		return e, err
	}
	now := time.Now()
	if valid, err := timetext.ParseDuration(f.expires); err == nil && valid > 0 {
		e.Expires = now.Add(valid).Add(time.Second - 1).Truncate(time.Second)
	} else if e.Expires, err = time.Parse(time.RFC3339, f.expires); err != nil || !e.Expires.After(now) {
		return e, fmt.Errorf("--expires %q: use a positive duration such as 90d, or a future time such as %s", f.expires, now.AddDate(1, 0, 0).UTC().Format(time.RFC3339))
	}
	return e, nil
}

// prefixes refuses an empty value, which an unset shell variable would turn into an unlimited token.
func (f *tokenFlags) prefixes(flag string, list []string) (access.Prefixes, error) {
	if len(list) == 0 && !f.set.Changed(flag) {
		return nil, nil
	}
	for _, prefix := range list {
		if strings.HasSuffix(prefix, "*") || strings.HasPrefix(prefix, " ") || flag != "cursors" && strings.HasPrefix(prefix, "~") {
			return nil, fmt.Errorf("--%s %q: give the start of the names, such as team-a/, without * and without a leading space or ~", flag, prefix)
		}
	}
	p, err := access.NewPrefixes(list)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w, or omit the flag", flag, err)
	}
	return p, nil
}

func (a *configureCommands) tokenNewCommand() *cobra.Command {
	var f tokenFlags
	var files tokenFiles
	cmd := &cobra.Command{
		Use:   "new NAME --scopes append,read",
		Short: "Generate a token and its token file entry",
		Long: "--out saves the token in a new file that only you can read, for the client's --token-from. --add-to adds its entry to the servers' " +
			"--token-file, which it replaces atomically. Copy that file to each server.\n\n" +
			"What has no file is printed: first the token, which cannot be shown again, and then the entry.\n\n" +
			"With limits, an expiry or the view scope, the entry starts with #!v2, #!v3 or #!v4. Keep that mark: it makes older servers ignore the token.",
		Example: "  strandline token new dashboard --scopes view\n" +
			"  strandline token new billing --scopes append,read --streams billing/ --cursors billing- --expires 90d\n" +
			"  strandline token new backfill --scopes append,read --append-rate 2MiB --max-reads 16",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			token := access.NewToken()
			entry, err := f.entry(args[0], token)
			if err != nil {
				return usage("%w", err)
			}
			return a.issueToken(cmd, files, entry, token)
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().StringVar(&files.addTo, "add-to", "", addToHelp+" (default with --out: the token-file of the settings)")
	cmd.Flags().StringVar(&files.out, "out", "", "save the token in this `file`, which must not exist")
	return cmd
}

func (a *configureCommands) tokenHashCommand() *cobra.Command {
	var f tokenFlags
	var files tokenFiles
	cmd := &cobra.Command{
		Use:   "hash NAME --scopes append,read",
		Short: "Print the token file entry for a token on standard input",
		Long: "Use this for tokens generated by another tool. A token needs at least 128 random bits and 22 characters from letters, " +
			"digits and -._~+/. Do not use a password: its hash is easy to crack.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			token, err := a.typedToken(cmd.Context())
			if err != nil {
				return err
			}
			entry, err := f.entry(args[0], token)
			if err != nil {
				return usage("%w", err)
			}
			return a.issueToken(cmd, files, entry, "")
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().StringVar(&files.addTo, "add-to", "", addToHelp)
	return cmd
}

// typedToken is the one line of standard input, without the white space that --token-from drops too.
func (a *configureCommands) typedToken(context.Context) (string, error) {
	const most = 4096
	in := bufio.NewReader(io.LimitReader(a.in, most))
	line, err := in.ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read the token: %w", err)
	}
	buffered, _ := in.Peek(in.Buffered()) // reading more would block on a terminal
	text, err := textfile.Decode(append([]byte(line), buffered...))
	if err != nil {
		return "", usage("the token on standard input: %w", err)
	}
	line, rest, _ := strings.Cut(text, "\n")
	if strings.TrimSpace(rest) != "" {
		a.warnf("input after the first line is ignored; run the command once for each token")
	}
	return strings.TrimSpace(line), nil
}

// issueToken stores or prints an entry, and its token unless that is empty.
func (a *configureCommands) issueToken(cmd *cobra.Command, files tokenFiles, entry access.Entry, token string) error {
	if err := a.completeTokenFiles(cmd, &files); err != nil {
		return err
	}
	deliver := func() error { return a.printToken(files, entry, token) }
	if err := files.store(cmd.Context(), entry, token, deliver); err != nil {
		return err
	}
	if files.out != "" {
		fmt.Fprintf(a.err, "Saved the token %s in %s.\n", entry.Name, printable.Name(files.out))
	}
	if files.addTo != "" {
		fmt.Fprintf(a.err, "Added the entry of %s to %s. Every server needs that file.\n", entry.Name, printable.Name(files.addTo))
	} else if configured := a.configuredTokenFile(); configured != "" {
		fmt.Fprintf(a.err, "The entry of %s was not added to %s, so the token does not work yet. Add the printed entry, or use --add-to.\n", entry.Name, printable.Name(configured))
	}
	return nil
}

// printToken prints what has no file.
func (a *configureCommands) printToken(files tokenFiles, entry access.Entry, token string) error {
	if files.out != "" {
		token = ""
	}
	if a.json {
		return json.NewEncoder(a.jsonOut()).Encode(struct {
			Token string `json:"token,omitempty"`
			Line  string `json:"line"`
			access.Quota
		}{token, entry.Line(), entry.Quota})
	}
	var text string
	if token != "" {
		text += token + "\n"
	}
	if files.addTo == "" {
		text += entry.Line() + "\n"
	}
	if text == "" {
		return nil
	}
	_, err := io.WriteString(a.out, text)
	return err
}

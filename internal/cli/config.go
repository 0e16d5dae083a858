package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/server/settings"
)

const configName = "config"

// services are the commands that have knobs, not only arguments.
func services() []string { return []string{"up", "writer", "auditor", "reader", "cache"} }

func (a *configureCommands) configCommand() *cobra.Command {
	var only bool
	cmd := &cobra.Command{
		Use:   "config [COMMAND [-- FLAG…]]",
		Short: "Show or validate the effective settings",
		Long: "Prints each setting of COMMAND, or of all servers, with its value, source, unit, range and class. Flags after -- are " +
			"treated as flags of COMMAND. Secrets are shown as \"set\".\n\n" +
			"--check reports all invalid settings without opening the catalog or bucket. Without COMMAND it checks the environment, " +
			"the file, and each server that has a section in the file. It also loads the token files, certificates, keys and CAs " +
			"that the settings name, so run it where those files are.",
		RunE: func(cmd *cobra.Command, args []string) error { return a.configOf(cmd, args, only) },
	}
	cmd.Flags().BoolVar(&only, "check", false, "print only errors, and exit 2 if there are any")
	return cmd
}

// knobOut is one knob as config --json prints it.
type knobOut struct {
	Name    string         `json:"name"`
	Value   string         `json:"value"`
	Default string         `json:"default"`
	From    settings.Kind  `json:"from"`
	Where   string         `json:"where,omitempty"`
	Unit    string         `json:"unit"`
	Range   string         `json:"range,omitempty"`
	Class   settings.Class `json:"class"`
	Help    string         `json:"help"`
}

// commandOut is a command with its knobs.
type commandOut struct {
	Command string    `json:"command"`
	Knobs   []knobOut `json:"knobs"`
	Derived []derived `json:"derived,omitempty"`
}

// derived is a margin that follows from knobs.
type derived struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	How   string `json:"how"`
}

// configArgs are the command that was asked about, and flags of its own.
func configArgs(cmd *cobra.Command, args []string) (words, own []string) {
	if at := cmd.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}

// configOf says what is in force.
func (a *configureCommands) configOf(cmd *cobra.Command, args []string, only bool) error {
	words, own := configArgs(cmd, args)
	path := strings.Join(words, " ")
	asked, err := a.asked(path)
	if err != nil {
		return err
	}
	if len(own) > 0 && path == "" {
		return usage("flags after -- require a command: strandline config COMMAND -- %s", strings.Join(own, " "))
	}
	faults := a.faults(a.checked(path))
	if only { // printing the settings must also work on a machine without the files
		faults = errors.Join(faults, a.fileFaults(path))
	}
	if faults != nil {
		if only || path != "" {
			return usage("%w", faults)
		}
		fmt.Fprintf(a.err, "strandline: %v\n", faults)
	}
	if only {
		return nil
	}
	out := make([]commandOut, 0, len(asked))
	for _, c := range asked {
		out = append(out, a.knobsOf(c))
	}
	if a.json {
		return a.printJSON(struct {
			File     string       `json:"file,omitempty"`
			Commands []commandOut `json:"commands"`
		}{a.settingsFile(), out})
	}
	return a.printKnobs(out)
}

// asked are the commands that are printed.
func (a *configureCommands) asked(path string) ([]settings.Command, error) {
	var out []settings.Command
	for _, c := range a.set.Commands {
		if c.Path == path || path == "" && slices.Contains(services(), c.Path) {
			out = append(out, c)
		}
	}
	if len(out) == 0 {
		return nil, usage("there is no command strandline %s; see strandline --help", path)
	}
	return out, nil
}

// checked are the commands whose flags are checked against each other: the one that was
// asked for, or those that the file is for.
func (a *app) checked(path string) []string {
	if path != "" {
		return []string{path}
	}
	var out []string
	for _, name := range services() {
		if a.set.HasSection(name) {
			out = append(out, name)
		}
	}
	return out
}

// knobsOf is what is in force for a command.
func (a *configureCommands) knobsOf(c settings.Command) commandOut {
	out := commandOut{Command: c.Path}
	c.Flags.VisitAll(func(f *pflag.Flag) {
		if slices.Contains(notSettings(), f.Name) || f.Hidden {
			return
		}
		k, found := settings.Find(c.Path, f.Name)
		if !found {
			k = settings.Knob{Class: settings.Tunable}
		}
		src := a.set.Source(c.Path, f.Name)
		out.Knobs = append(out.Knobs, knobOut{
			Name: f.Name, Value: valueOf(f), Default: f.DefValue, From: src.Kind, Where: src.Where,
			Unit: cmp.Or(k.Unit, f.Value.Type()), Range: k.Text(), Class: k.Class, Help: f.Usage,
		})
	})
	out.Derived = derivedOf(c.Flags)
	return out
}

// valueOf is a flag's value as it is written, without what is secret.
func valueOf(f *pflag.Flag) string {
	if many, is := f.Value.(pflag.SliceValue); is {
		var out []string
		for _, v := range many.GetSlice() {
			out = append(out, settings.Shown(v))
		}
		return strings.Join(out, " ")
	}
	return settings.Shown(f.Value.String())
}

// derivedOf are the margins that follow from a command's flags.
func derivedOf(flags *pflag.FlagSet) []derived {
	read, rerr := flags.GetDuration("auditor-read-grace")
	orphan, oerr := flags.GetDuration("auditor-orphan-grace")
	if rerr != nil || oerr != nil {
		return nil
	}
	m := settings.Margins{ReadGrace: read, OrphanGrace: orphan}
	say := func(d time.Duration) string { return d.String() }
	return []derived{
		{"plan TTL", say(m.PlanTTL()), "half of the catalog's read grace"},
		{"footer lifetime", say(m.FooterLife()), "fixed, because objects are immutable"},
		{"job deadline", say(m.JobDeadline()), "half of the catalog's orphan grace"},
	}
}

func (a *configureCommands) printKnobs(out []commandOut) error {
	for i, c := range out {
		if i > 0 {
			fmt.Fprintln(a.out)
		}
		fmt.Fprintf(a.out, "strandline %s\n", c.Command)
		rows := [][]string{{"SETTING", "VALUE", "FROM", "UNIT", "RANGE", "CLASS"}}
		for _, k := range c.Knobs {
			from := settings.Source{Kind: k.From, Where: k.Where}.String()
			rows = append(rows, []string{k.Name, cmp.Or(k.Value, `""`), from, k.Unit, cmp.Or(k.Range, "-"), string(k.Class)})
		}
		for _, d := range c.Derived {
			rows = append(rows, []string{"(" + d.Name + ")", d.Value, "derived", "duration", d.How, string(settings.Invariant)})
		}
		if err := table(a.out, rows); err != nil {
			return err
		}
	}
	return nil
}

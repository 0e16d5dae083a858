package backup_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
)

type configuredDriver struct {
	objstore.Driver
	settings objstore.Settings
}

func (d *configuredDriver) Settings(context.Context) (objstore.Settings, error) {
	return d.settings, nil
}

func withRule(e objstore.Expiration) objstore.Settings {
	e.Rule = "cold"
	return objstore.Settings{Expiry: []objstore.Expiration{e}}
}

func unreadableRules(cause error) objstore.Settings {
	return objstore.Settings{Unknown: map[string]error{"Expiry": cause}}
}

func TestDestinationWithALifecycleRuleIsRefused(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		for name, c := range map[string]struct {
			settings objstore.Settings
			want     error
			warns    bool
		}{
			"archives all":      {settings: withRule(objstore.Expiration{Action: "transition"}), want: backup.ErrWrongDestination},
			"expires some data": {settings: withRule(objstore.Expiration{Action: "expire", Prefix: "data/seg/"}), want: backup.ErrWrongDestination},
			"expires manifests": {settings: withRule(objstore.Expiration{Action: "expire", Suffix: ".full"}), want: backup.ErrWrongDestination},
			"a known defect":    {settings: objstore.Settings{Defect: "it loses objects"}, want: backup.ErrWrongDestination},
			"another prefix":    {settings: withRule(objstore.Expiration{Action: "expire", Prefix: "tmp/"})},
			"another suffix":    {settings: withRule(objstore.Expiration{Action: "expire", Suffix: ".log"})},
			"needs a tag":       {settings: withRule(objstore.Expiration{Action: "expire", NeedsMark: true})},
			"has no rules":      {settings: unreadableRules(objstore.ErrUnsupported)},
			"denied":            {settings: unreadableRules(objstore.ErrDenied), warns: true},
			"unavailable":       {settings: unreadableRules(objstore.ErrUnavailable), want: objstore.ErrUnavailable},
		} {
			var log strings.Builder
			to := storeOn(&configuredDriver{emptyStore("vault").Driver(), c.settings})
			_, err := backup.Run(s.Context(), backup.RunOptions{Source: s.Classes, To: to, Log: slog.New(slog.NewTextHandler(&log, nil))})
			wrote, warned := len(s.keys(to, "")) > 0, strings.Contains(log.String(), "lifecycle")
			if !errors.Is(err, c.want) || wrote != (c.want == nil) || warned != c.warns {
				s.Errorf("%s: got %v, wrote %t, and logged %q", name, err, wrote, log.String())
			}
		}
	})
}

func TestRunningBackupNoticesANewLifecycleRule(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		vault := &configuredDriver{Driver: emptyStore("vault").Driver()}
		s.runner = got(backup.NewRunner(backup.RunOptions{Source: s.Classes, To: storeOn(vault)}))
		s.backUp()
		vault.settings = withRule(objstore.Expiration{Action: "expire"})
		time.Sleep(24 * time.Hour)
		_, err := s.runner.Round(s.Context())
		s.wantErr(err, backup.ErrWrongDestination)
		vault.settings = unreadableRules(objstore.ErrUnavailable)
		s.backUp()
	})
}

func TestExistingBackupContinuesOnAStoreWithADefect(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		var log strings.Builder
		vault := &configuredDriver{Driver: emptyStore("vault").Driver()}
		options := backup.RunOptions{Source: s.Classes, To: storeOn(vault), Log: slog.New(slog.NewTextHandler(&log, nil))}
		got(backup.Run(s.Context(), options))
		vault.settings.Defect = "it loses objects"
		if _, err := backup.Run(s.Context(), options); err != nil || !strings.Contains(log.String(), vault.settings.Defect) {
			s.Errorf("got %v, and logged %q", err, log.String())
		}
	})
}

package formatlevel_test

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

func wantLevel(t *testing.T, cat catalog.Catalog, want formatlevel.Level) {
	t.Helper()
	if got, err := formatlevel.Read(t.Context(), cat); err != nil || got != want {
		t.Fatalf("level %d, want %d: %v", got, want, err)
	}
}

func TestANewDeploymentHasTheNewestLevel(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		wantLevel(t, x.Cat, formatlevel.Newest)
		x.Rebuild(false)
		wantLevel(t, x.Cat, formatlevel.Newest)
	})
}

func TestARebuildMigratesAndOnlyAnUpgradeRaisesFurther(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		x.CreatedBy03()
		x.Rebuild(false)
		sitetest.Must(x.Node(nil).Bootstrap(t.Context(), 0))(t)
		wantLevel(t, x.Cat, formatlevel.Release07)

		x.Must(formatlevel.Upgrade(t.Context(), x.Node(nil).Catalog))
		wantLevel(t, x.Cat, formatlevel.Newest)
		x.Rebuild(false)
		wantLevel(t, x.Cat, formatlevel.Newest)
	})
}

// withOlderProcess is a catalog to which a process of an older release is connected.
type withOlderProcess struct {
	*memory.Catalog
	schema catalog.ForgetBatch
}

func (c *withOlderProcess) ForgetStreams(_ context.Context, b catalog.ForgetBatch) (int, error) {
	if !b.Force {
		return 0, forgotten.ErrOlderProcess
	}
	c.schema = b
	return 0, nil
}

func TestAnOlderProcessKeepsTheLevelDown(t *testing.T) {
	cat := &withOlderProcess{Catalog: memory.New(memory.Options{})}
	if err := formatlevel.Initialize(t.Context(), cat); err != nil {
		t.Errorf("the deployment cannot be created: %v", err)
	}
	if err := formatlevel.Upgrade(t.Context(), cat); !errors.Is(err, forgotten.ErrOlderProcess) {
		t.Errorf("raising the level: %v", err)
	}
	wantLevel(t, cat, formatlevel.Release03)
}

func TestARebuildInfersTheLevelFromTheRecords(t *testing.T) {
	commits := topic.CommitKey("group", "topic")
	page := topic.CommitPageKey(commits, 0)
	for key, want := range map[string]formatlevel.Level{
		statetable.RebuildAfter07: formatlevel.Release08,
		statetable.RebuildAfter06: formatlevel.Release07,
		statetable.RebuildAfter05: formatlevel.Release06,
		statetable.RebuildAfter04: formatlevel.Release05,
		statetable.RebuildAfter03: formatlevel.Release04,
		statetable.RebuildMinAck:  formatlevel.Release04,
		page:                      formatlevel.Release04,
		commits:                   formatlevel.Release03,
		"rebuild/packed":          formatlevel.Release03,
	} {
		cat := &withOlderProcess{Catalog: memory.New(memory.Options{})}
		state := map[string][]byte{key: []byte("value")}
		if got := formatlevel.Of(state); got != want {
			t.Errorf("%s: level %d, want %d", key, got, want)
		}
		err := formatlevel.Restore(t.Context(), cat, state)
		if err != nil || cat.schema.Exclude06 != (want >= formatlevel.Release07) || cat.schema.Exclude07 != (want >= formatlevel.Release08) {
			t.Errorf("%s: the schema was set with %+v: %v", key, cat.schema, err)
		}
	}
}

func TestARebuildInfersTheLevelFromAnImport(t *testing.T) {
	for record, want := range map[string]formatlevel.Level{
		`{"id":"import"}`: formatlevel.Release03,
		`{"id":"a","import":{"phase":"finished","source":"s"}}`: formatlevel.Release05,
	} {
		if got := formatlevel.Of(map[string][]byte{topic.TopicKeys + "orders": []byte(record)}); got != want {
			t.Errorf("%s: level %d, want %d", record, got, want)
		}
	}
}

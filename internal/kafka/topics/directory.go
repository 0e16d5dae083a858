package topics

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// catalogPatience limits how long a request waits to learn about its topics.
const catalogPatience = 5 * time.Second

// UUID is a topic's ID in the Kafka protocol. The zero value is none.
type UUID [16]byte

// String returns the form that Kafka's tools print.
func (id UUID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ErrNoTopicID means that no live topic has an ID.
var ErrNoTopicID = errors.New("no topic has this ID")

func noTopicID(id UUID) error {
	return fmt.Errorf("%w: %s; the topic may have been deleted, so look it up by name", ErrNoTopicID, id)
}

// UUID is derived from the stored ID, so every release and every rebuild agree on it.
func (r Definition) UUID() UUID {
	if !r.exists() {
		return UUID{}
	}
	sum := sha256.Sum256([]byte(r.ID))
	sum[0] &= 0x7f // the printed form must not start with a hyphen
	return UUID(sum[:])
}

// Directory is a listing of all topics. It never changes.
type Directory struct {
	// ByName includes the topics that are being deleted.
	ByName     map[string]Definition
	byID       map[UUID]string
	partitions int                   // of the live topics
	changed    string                // the value of topicsChangedKey before the listing
	perShard   atomic.Pointer[[]int] // caches PartitionsPerShard
}

// Name returns the live topic with an ID, or ErrNoTopicID.
func (d *Directory) Name(id UUID) (string, error) {
	if name, ok := d.byID[id]; ok {
		return name, nil
	}
	return "", noTopicID(id)
}

// LastDirectory returns the latest listing without a query. It is the same pointer until a topic
// changes, and its ByName is nil before the first listing.
func (s *Service) LastDirectory() *Directory { return cmp.Or(s.listed.Load(), &Directory{}) }

// Directory shows every earlier change. It makes one query, unless a topic has changed.
func (s *Service) Directory(ctx context.Context) (*Directory, error) {
	changed, err := s.broker.State().GetState(ctx, topicsChangedKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	return s.directoryAt(ctx, changed)
}

// poll is Directory, and also serves OnPoll.
func (s *Service) poll(ctx context.Context) (*Directory, error) {
	keys := append([]string{topicsChangedKey}, s.polledKeys...)
	withLeaders := s.hasOutages() && s.Enabled()
	if withLeaders {
		keys = append(keys, topic.AnnouncementKeys(s.broker.As(broker.Caller{}).Shards())...)
	}
	var found map[string]catalog.StateRecord
	err := s.watchPoll(ctx, func(ctx context.Context) (err error) {
		found, err = statetable.GetStates(ctx, s.broker.State(), keys)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	if withLeaders {
		s.announced.Store(new(topic.AnnouncementsIn(maps.Values(found))))
	}
	if s.onPoll != nil {
		s.onPoll(found)
	}
	return s.directoryAt(ctx, found[topicsChangedKey])
}

func (s *Service) directoryAt(ctx context.Context, changed catalog.StateRecord) (_ *Directory, err error) {
	last := s.listed.Load()
	if last != nil && last.changed == string(changed.Value) {
		return last, nil
	}
	d := &Directory{byID: map[UUID]string{}, changed: string(changed.Value)}
	if d.ByName, err = s.Definitions(ctx); err != nil {
		return nil, err
	}
	for name, rec := range d.ByName {
		if !rec.Deleting {
			d.byID[rec.UUID()] = name
			d.partitions += int(rec.Partitions)
		}
	}
	s.listed.CompareAndSwap(last, d) // a slow listing must not replace a later one
	return d, nil
}

// NameOf returns the topic that has or lately had an ID, and checks no rights. The caller must
// compare the ID with the definition that it then uses. A session asks the catalog at most once.
func (s *Session) NameOf(ctx context.Context, id UUID) (string, error) {
	if name, ok := s.LastDirectory().byID[id]; ok {
		return name, nil
	}
	d, err := s.directoryOnce(ctx)
	if err != nil {
		return "", err
	}
	return d.Name(id)
}

func (s *Session) directoryOnce(ctx context.Context) (*Directory, error) {
	if s.directory == nil && s.directoryErr == nil {
		ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForCatalog(catalogPatience))
		defer cancel()
		s.directory, s.directoryErr = withoutWaiting(ctx, s.Service, s.Directory)
	}
	return s.directory, s.directoryErr
}

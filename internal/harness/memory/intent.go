package memory

import (
	"github.com/strandline/strandline/catalog"
)

func (t *tx) Intent(key string) (*catalog.Intent, error) {
	stored, ok := t.intent.get(key)
	if !ok {
		return nil, nil
	}
	return new(copyIntent(stored)), nil
}

func (t *tx) Intents(keys []string) (found []catalog.Intent, _ error) {
	for _, key := range keys {
		if stored, ok := t.intent.get(key); ok {
			found = append(found, copyIntent(stored))
		}
	}
	return found, nil
}

func (t *tx) PutIntent(in *catalog.Intent) error {
	t.intent.set(in.Key, new(copyIntent(in)))
	return nil
}

func (t *tx) BurnIntents(keys []string) error {
	for _, key := range keys {
		stored, _ := t.intent.get(key)
		burned := *stored
		burned.State, burned.Changed, burned.Uploads = catalog.IntentBurned, t.now, nil
		t.intent.set(key, &burned)
	}
	return nil
}

func (t *tx) DeleteIntent(key string) error {
	t.intent.del(key)
	return t.DeleteMarkers([]catalog.Duty{catalog.DutyOrphan}, []string{key})
}

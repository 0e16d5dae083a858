package segment

import "testing"

func TestEveryPartOfALiveKeyMatches(t *testing.T) {
	chain := Chain{Epoch: 1, Shard: 2}
	for _, key := range []string{
		SlotKey(chain, 3), StampKey(), StreamKey("orders", 1, 1, 0), StreamKey("orders", 1, 1, 7), JournalKey(1, 2, 3),
		ProducersKey(chain), Key{Kind: KeyProducerWindow, Chain: chain}.String(), Key{Kind: KeyHead, Chain: chain}.String(),
		Key{Kind: KeyWitness}.String(), Key{Kind: KeyWitness, N: 3}.String(), Key{Kind: KeyTopology, Chain: chain}.String(),
		Key{Kind: KeyTrim, Chain: chain}.String(), Key{Kind: KeyPack, Chain: chain}.String(),
	} {
		for i := range len(key) + 1 {
			if !CanMatchLiveKey(key[:i], key[i:]) {
				t.Errorf("the prefix %q and suffix %q do not match", key[:i], key[i:])
			}
		}
	}
}

func TestOtherFiltersMatchNoLiveKey(t *testing.T) {
	for _, filter := range [][2]string{{"exports/", ""}, {"objects/", ""}, {"relay/", ""}, {DoctorPrefix, ""}, {"", ".pdf"}, {"", ".db"}, {"obj/", ".json"}} {
		if CanMatchLiveKey(filter[0], filter[1]) {
			t.Errorf("%q matches", filter)
		}
	}
}

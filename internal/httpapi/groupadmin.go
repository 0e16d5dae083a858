package httpapi

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// groupPattern takes the name in the query, because browsers and proxies rewrite paths such as "..".
const groupPattern = "/v1/group"

type groupList struct {
	Groups []sdk.Group `json:"groups"`
	Next   string      `json:"next,omitempty"`
}

func groupOut(g groups.ListedGroup) sdk.Group {
	out := sdk.Group{Name: g.Name, State: string(g.State), Protocol: "consumer", Type: g.ProtocolType, Members: g.Members}
	if g.Classic {
		out.Protocol = "classic"
	}
	return out
}

func (s *server) listAllGroups(w http.ResponseWriter, r *http.Request) (groupList, error) {
	q, page := r.URL.Query(), groupList{Groups: []sdk.Group{}}
	limit, err := limitOf(q.Get("limit"), DefaultPage, MaxPage)
	if err != nil {
		return page, err
	}
	all, err := s.Stack.Groups.For(s.session(w, r)).AllGroups(r.Context())
	for _, g := range all {
		if key := hex.EncodeToString([]byte(g.Name)); len(page.Groups) == limit { // a name need not be UTF-8
			page.Next = key
			break
		} else if key >= q.Get("after") {
			page.Groups = append(page.Groups, groupOut(g))
		}
	}
	return page, err
}

func groupName(r *http.Request) (string, error) {
	q := r.URL.Query()
	if !q.Has("name") {
		return "", fmt.Errorf("%w: set name to a group that GET /v1/groups/list shows", broker.ErrInvalid)
	}
	return q.Get("name"), nil
}

func (s *server) describeGroup(w http.ResponseWriter, r *http.Request) (out sdk.Group, _ error) {
	name, err := groupName(r)
	if err != nil {
		return out, err
	}
	session := s.Stack.Groups.For(s.session(w, r))
	listed, g, err := session.InspectGroup(r.Context(), name)
	if err != nil {
		return out, err
	}
	out = groupOut(listed)
	if out.Generation, out.Assignor = g.Generation, g.Protocol; g.Plan != nil && len(g.Members) > 0 {
		out.Assignor = g.Assignor()
	}
	if at, err := session.FindCoordinator(r.Context(), name); err == nil {
		out.Coordinator = addressOf(at)
	}
	for i := range g.Members {
		m := &g.Members[i]
		out.MemberDetails = append(out.MemberDetails, sdk.GroupMember{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.Host, Partitions: g.PartitionsOf(m)})
	}
	return out, nil
}

func (s *server) resetGroup(w http.ResponseWriter, r *http.Request) ([]sdk.OffsetChange, error) {
	name, nameErr := groupName(r)
	reset, err := resetOf(r.URL.Query())
	if err = cmp.Or(nameErr, err); err != nil {
		return nil, err
	}
	changes, err := s.Stack.Groups.For(s.session(w, r)).ResetOffsets(r.Context(), name, reset)
	out := make([]sdk.OffsetChange, len(changes))
	for i, c := range changes {
		out[i] = sdk.OffsetChange{Topic: c.Topic, Partition: c.Index, Old: c.Old, New: c.New}
	}
	return out, err
}

func resetOf(q url.Values) (r groups.Reset, err error) {
	if r.To, err = seekOf(q.Get("to")); err == nil && q.Has("topics") {
		r.Topics, err = partitionListOf(q.Get("topics"))
	}
	err = cmp.Or(err, boolParams(q, map[string]*bool{"create": &r.Create, "dry_run": &r.DryRun}))
	return r, err
}

func seekOf(to string) (topics.Seek, error) {
	if offset, err := strconv.ParseUint(to, 10, 63); err == nil {
		return topics.Seek{Offset: int64(offset)}, nil
	}
	switch at, err := time.Parse(time.RFC3339, to); {
	case to == "latest":
		return topics.Seek{Offset: topics.Latest}, nil
	case to == "earliest":
		return topics.Seek{Offset: topics.Earliest}, nil
	case err == nil:
		return topics.Seek{Time: at}, nil
	}
	return topics.Seek{}, fmt.Errorf("%w: to=%.64q: use earliest, latest, an offset or an RFC 3339 time", broker.ErrInvalid, to)
}

// partitionListOf parses items like "orders" and "orders:0,1", which are separated by spaces.
func partitionListOf(text string) (map[string][]int32, error) {
	byTopic := map[string][]int32{}
	for item := range strings.SplitSeq(text, " ") {
		name, list, some := strings.Cut(item, ":")
		indexes, repeated := byTopic[name]
		valid := name != "" && (!repeated || some && indexes != nil)
		if some {
			for number := range strings.SplitSeq(list, ",") {
				index, err := strconv.ParseUint(number, 10, 31)
				indexes, valid = append(indexes, int32(index)), valid && err == nil
			}
		}
		if byTopic[name] = indexes; !valid {
			return nil, fmt.Errorf("%w: topic %.200q: use TOPIC or TOPIC:0,1, once for each topic", broker.ErrInvalid, item)
		}
	}
	return byTopic, nil
}

func (s *server) deleteGroup(w http.ResponseWriter, r *http.Request) (done struct{}, _ error) {
	name, err := groupName(r)
	if err != nil {
		return done, err
	}
	return done, s.Stack.Groups.For(s.session(w, r)).DropGroup(r.Context(), name)
}

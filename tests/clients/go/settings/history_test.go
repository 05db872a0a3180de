package settings

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
)

const (
	absent   = ""
	anyValue = "*" // This matches every value of a key that exists.
)

type version struct {
	commitTS uint64
	value    string
}

// observation claims that a key had a value at some timestamp in [from, to].
type observation struct {
	name, value string
	from, to    uint64
	source      string
}

// history collects the acknowledged writes and everything that transactions have observed. Values
// are unique, so a lost update, a stale read or a write of a failed transaction leaves an observation
// that the writes do not explain. It is thread-safe.
type history struct {
	mu           sync.Mutex
	versions     map[string][]version
	observations []observation
	newest       uint64
}

func (h *history) recordCommit(commitTS uint64, writes map[string]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.versions == nil {
		h.versions = map[string][]version{}
	}
	for name, value := range writes {
		h.versions[name] = append(h.versions[name], version{commitTS, value})
	}
	h.newest = max(h.newest, commitTS)
}

func (h *history) observe(values map[string]string, from, to uint64, source string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, value := range values {
		h.observations = append(h.observations, observation{name, value, from, to, source})
	}
}

// acknowledged returns the highest commit timestamp so far.
func (h *history) acknowledged() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.newest
}

// acknowledgedOn returns the highest commit timestamp of a key so far. A read without a new timestamp
// must see that commit. It may miss one that is still running, even with a timestamp below acknowledged().
func (h *history) acknowledgedOn(name string) (newest uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, v := range h.versions[name] {
		newest = max(newest, v.commitTS)
	}
	return newest
}

// check returns the first violation. All transactions must have ended.
func (h *history) check() error {
	for name, versions := range h.versions {
		slices.SortFunc(versions, func(a, b version) int { return cmp.Compare(a.commitTS, b.commitTS) })
		for i := 1; i < len(versions); i++ {
			if versions[i].commitTS == versions[i-1].commitTS {
				return fmt.Errorf("%s has two commits at %d", name, versions[i].commitTS)
			}
		}
	}
	for _, o := range h.observations {
		visible := []version{{0, absent}}
		for _, v := range h.versions[o.name] {
			if v.commitTS <= o.from {
				visible[0] = v
			} else if v.commitTS <= o.to {
				visible = append(visible, v)
			}
		}
		if !slices.ContainsFunc(visible, func(v version) bool {
			return v.value == o.value || o.value == anyValue && v.value != absent
		}) {
			return fmt.Errorf("the versions %v do not explain %+v", visible, o)
		}
	}
	return nil
}

func TestTheHistoryAcceptsOnlyVisibleVersions(t *testing.T) {
	for o, valid := range map[observation]bool{
		{value: "a", from: 10, to: 10}:      true,
		{value: "a", from: 0, to: 30}:       true,
		{value: "a", from: 0, to: 9}:        false,
		{value: "a", from: 20, to: 30}:      false,
		{value: "b", from: 0, to: 30}:       false,
		{value: absent, from: 10, to: 19}:   false,
		{value: anyValue, from: 19, to: 30}: true,
		{value: anyValue, from: 20, to: 30}: false,
	} {
		var h history
		h.recordCommit(20, map[string]string{"k": absent})
		h.recordCommit(10, map[string]string{"k": "a"})
		h.observe(map[string]string{"k": o.value}, o.from, o.to, "")
		if err := h.check(); (err == nil) != valid {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

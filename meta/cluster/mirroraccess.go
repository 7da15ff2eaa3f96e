package cluster

import (
	"maps"
	"slices"

	"millrace/access/acl"
)

// SyncMirrorAccess carries all ACLs and quotas of the source. Missing ones are added, and those that the mirror added earlier
// and the source no longer has are removed. Ones that were created or changed on this cluster are kept. It has one outcome.
type SyncMirrorAccess struct {
	ClusterID string // of the source
	ACLs      []acl.Rule
	Quotas    map[QuotaEntity]Quotas
	// KeepACLs and KeepQuotas mean that the source's ACLs or quotas could not be read, so the local ones stay unchanged.
	KeepACLs, KeepQuotas bool
}

// ChangedBy reports whether the command would change anything, and its first refusal.
func (i *Image) ChangedBy(c SyncMirrorAccess) (bool, Outcome) {
	t := newTransaction(i)
	o := c.run(t)
	changed := t.delta.ACLs || t.delta.Quotas || t.next.Mirror != i.Mirror
	return changed, o
}

func (c SyncMirrorAccess) apply(t *transaction) []byte {
	return appendOutcomes(nil, []Outcome{c.run(t)})
}

// run returns the first refusal of a rule or quota. The others take effect all the same.
func (c SyncMirrorAccess) run(t *transaction) Outcome {
	if o := t.checkSource(c.ClusterID); o.Failed() {
		return o
	}

	var outcomes []Outcome
	if !c.KeepACLs {
		outcomes = t.syncACLs(slices.SortedFunc(slices.Values(c.ACLs), acl.Compare))
	}
	if !c.KeepQuotas {
		outcomes = append(outcomes, t.syncQuotas(c.Quotas)...)
	}

	if i := slices.IndexFunc(outcomes, Outcome.Failed); i >= 0 {
		return outcomes[i]
	}
	return Outcome{}
}

// syncACLs adds the source's rules, which must be sorted, and removes the copied rules that the source no longer has. It modifies
// source, and may keep it as the mirror's list of copied rules.
func (t *transaction) syncACLs(source []acl.Rule) []Outcome {
	copied := t.next.Mirror.acls
	before := t.next.acls

	gone := slices.DeleteFunc(slices.Clone(copied), func(rule acl.Rule) bool { return hasRule(source, rule) })
	AlterACLs{Remove: true, Rules: gone}.apply(t)
	outcomes, _ := parseOutcomes(AlterACLs{Rules: source}.apply(t)) // they were just encoded

	// A rule that this cluster had of its own does not count as copied, so the mirror never removes it.
	nowCopied := slices.DeleteFunc(slices.Compact(source), func(rule acl.Rule) bool {
		refused := !hasRule(t.next.acls, rule)
		local := hasRule(before, rule) && !hasRule(copied, rule)
		return refused || local
	})
	if !slices.Equal(nowCopied, copied) {
		t.editMirror().acls = nowCopied
	}
	return outcomes
}

// syncQuotas gives the source's value to each quota that is unset here or still has the value that was last copied. That removes a
// copied quota which the source no longer has. It returns an outcome per entity.
func (t *transaction) syncQuotas(source map[QuotaEntity]Quotas) (outcomes []Outcome) {
	copied := t.next.Mirror.quotas
	nowCopied := map[QuotaEntity]Quotas{}
	entities := slices.AppendSeq(slices.Collect(maps.Keys(source)), maps.Keys(copied))
	slices.SortFunc(entities, compareQuotaEntities)

	for _, e := range slices.Compact(entities) {
		change := QuotaChange{Entity: e}
		var taken Quotas
		for key, here := range t.next.quotas[e] {
			if here == 0 || here == copied[e][key] {
				taken[key] = source[e][key]
				change.Set = append(change.Set, QuotaSetting{Key: QuotaKey(key), Value: taken[key]})
			}
		}

		o := AlterQuotas{Changes: []QuotaChange{change}}.run(t)[0]
		outcomes = append(outcomes, o)
		if o.Failed() {
			taken = copied[e]
		}
		if taken != (Quotas{}) {
			nowCopied[e] = taken
		}
	}

	if !maps.Equal(nowCopied, copied) {
		t.editMirror().quotas = nowCopied
	}
	return outcomes
}

// Access names some ACLs and quotas, without the quotas' values.
type Access struct {
	Rules  []acl.Rule
	Quotas []QuotaOf
}

// QuotaOf names one quota of an entity.
type QuotaOf struct {
	Entity QuotaEntity
	Key    QuotaKey
}

// Within returns the part of a that the source has, and that the mirror would therefore copy again after a removal.
func (a Access) Within(source *SyncMirrorAccess) (part Access) {
	rules := slices.SortedFunc(slices.Values(source.ACLs), acl.Compare)
	part.Rules = slices.DeleteFunc(slices.Clone(a.Rules), func(rule acl.Rule) bool { return !hasRule(rules, rule) })
	part.Quotas = slices.DeleteFunc(slices.Clone(a.Quotas), func(q QuotaOf) bool { return source.Quotas[q.Entity][q.Key] == 0 })
	return part
}

// CopiedAccess returns what the mirror has copied from the source. That leaves out what this cluster had before.
func (m *Mirror) CopiedAccess() *SyncMirrorAccess {
	return &SyncMirrorAccess{ACLs: m.acls, Quotas: m.quotas}
}

// AccessChanges returns the rules that the command would add and remove, and the entities whose quotas it would change.
func (i *Image) AccessChanges(c SyncMirrorAccess) (added, removed []acl.Rule, entities []QuotaEntity) {
	t := newTransaction(i)
	c.run(t)

	added = slices.DeleteFunc(slices.Clone(t.next.acls), func(rule acl.Rule) bool { return hasRule(i.acls, rule) })
	removed = slices.DeleteFunc(slices.Clone(i.acls), func(rule acl.Rule) bool { return hasRule(t.next.acls, rule) })

	entities = slices.AppendSeq(slices.Collect(maps.Keys(i.quotas)), maps.Keys(t.next.quotas))
	slices.SortFunc(entities, compareQuotaEntities)
	entities = slices.DeleteFunc(slices.Compact(entities), func(e QuotaEntity) bool { return i.quotas[e] == t.next.quotas[e] })
	return added, removed, entities
}

package strimzi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Action is what happens to a resource or an item. Its value is its sign in a diff.
type Action byte

// The actions.
const (
	Add    Action = '+'
	Alter  Action = '~'
	Remove Action = '-'
	Keep   Action = '!' // It differs from the files, and stays.
)

// Step is a difference in one item.
type Step struct {
	Action   Action
	Item     Item
	Old, New string
	Reason   string // why it is kept, or what its removal costs
}

// String returns the step's line in a diff.
func (s Step) String() string {
	text := fmt.Sprintf("%c %s", s.Action, s.Item)
	switch {
	case s.unchecked():
		text += " (set again: only a listener with SCRAM can check it)"
	case s.Item.Type == Password || s.Item.Type == ACL:
	case s.Action == Add:
		text += ": " + shown(s.New)
	case s.Action == Alter:
		text += ": " + shown(s.Old) + " -> " + shown(s.New)
	default:
		text += ": " + shown(s.Old)
	}
	if s.Reason != "" {
		text += " (" + s.Reason + ")"
	}
	return text
}

func shown(value string) string { return cmp.Or(value, strconv.Quote(value)) }

func (s Step) unchecked() bool {
	return s.Item.Type == Password && s.Action == Alter && s.Old == PasswordUnchecked
}

// Change is the difference in one resource.
type Change struct {
	ID
	Action   Action
	Steps    []Step    // none if a topic is removed, or a resource is kept whole
	Reason   string    // why it is kept whole
	Declared *Declared // nil if the resource has left the files
}

// Options are the choices of the command line.
type Options struct {
	Owner     string   // If it is empty, nothing is claimed or pruned.
	Paths     []string // the absolute paths of the files; none for a pipe
	Prune     bool     // Delete what the owner has declared before, and no longer does.
	Exact     bool     // Delete the items of declared resources that the files do not declare.
	Login     string   // the user that runs the command, if known
	Protected []string // the users whose passwords the files may not touch
}

// Plan is what makes a cluster match the files.
type Plan struct {
	// Changes are in the order of execution: declared topics, declared users, what has left the files, and last the login, whose
	// new password would shut out the rest.
	Changes   []Change
	Unchanged int
	Faults    []Note // differences that apply cannot remove; the plan must not be run
	Warnings  []Note
	// HeldRight is set if a right is kept because another owner declares it, so that no flag revokes it.
	HeldRight bool

	options  Options
	files    *Files
	cluster  *Cluster
	declared map[ID]*Declared
	claims   map[ID][]Claim
	wanted   map[ID][]string // the items of the owner's claims, once the plan has run
	held     map[ID]bool     // the owner's claims that stay as they are
	deletes  bool            // A topic or a user is removed.

	sharedRights int // the rights that --exact would revoke, and that no step shows
}

// NewPlan compares the cluster with the files.
func NewPlan(files *Files, cluster *Cluster, options Options) *Plan {
	p := &Plan{options: options, files: files, cluster: cluster, declared: map[ID]*Declared{}, claims: map[ID][]Claim{},
		wanted: map[ID][]string{}, held: map[ID]bool{}}
	for _, d := range files.Resources {
		if p.declared[d.ID] == nil || d.Mode != Unmanaged {
			p.declared[d.ID] = d
		}
	}
	for _, c := range cluster.Claims {
		if p.isCurrent(c) {
			p.claims[c.ID] = append(p.claims[c.ID], c)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.declared), compareIDs) {
		d := p.declared[id]
		p.held[id] = d.Mode == Paused
		if d.Mode == Managed {
			p.planDeclared(d)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.claims), compareIDs) {
		if own, owned := p.ownClaim(id); owned && p.declared[id] == nil {
			p.planUndeclared(own)
		}
	}
	if i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.ID == ID{User, options.Login} }); i >= 0 {
		login := p.Changes[i]
		p.Changes = append(slices.Delete(p.Changes, i, i+1), login)
	}
	p.warnOfLogins()
	return p
}

func (p *Plan) isCurrent(c Claim) bool {
	return c.Kind == User || p.cluster.Resources[c.ID] != nil && c.TopicID == p.cluster.TopicIDs[c.Name] && !IsInternal(c.Name)
}

func (p *Plan) ownClaim(id ID) (Claim, bool) {
	for _, c := range p.claims[id] {
		if c.Owner == p.options.Owner {
			return c, true
		}
	}
	return Claim{}, false
}

// otherOwner returns the owner of another claim on the resource that meets the condition and outlasts this run, or "".
func (p *Plan) otherOwner(id ID, condition func(Claim) bool) string {
	for _, c := range p.claims[id] {
		if c.Owner != p.options.Owner && !p.ends(c) && condition(c) {
			return c.Owner
		}
	}
	return ""
}

// ends reports whether this run supersedes another owner's claim.
func (p *Plan) ends(c Claim) bool {
	d := p.declared[c.ID]
	return d != nil && d.Mode == Managed && supersedes(p.options.Owner, c.Owner)
}

func (p *Plan) isSuper(id ID) bool {
	return id.Kind == User && slices.Contains(p.cluster.SuperUsers, id.Name)
}

// mayBeSuper also holds for the name that `millrace secure` and the chart give their super user, if the brokers do not tell theirs.
func (p *Plan) mayBeSuper(id ID) bool {
	return p.isSuper(id) || (!p.cluster.TellsSuperUsers && id == ID{User, "admin"})
}

func (p *Plan) protects(id ID) bool {
	return id.Kind == User && slices.Contains(p.options.Protected, id.Name)
}

func (p *Plan) planDeclared(d *Declared) {
	if p.isSuper(d.ID) {
		p.Warnings = append(p.Warnings, Note{d.Place, d.ID.String() +
			" is a super user, so no ACL limits it: give the KafkaUser another name, unless it is meant to do everything"})
	}
	actual := p.cluster.Resources[d.ID]
	change := Change{ID: d.ID, Action: Add, Declared: d}
	p.wanted[d.ID] = []string{}
	for _, item := range d.Items.sorted() {
		step := Step{Item: item, Old: actual[item], New: d.Items[item]}
		if item.Type > Replicas {
			p.wanted[d.ID] = append(p.wanted[d.ID], item.String())
		}
		switch {
		case !actual.Has(item):
			step.Action = Add
		case item.Type == Password && step.Old == PasswordUnchecked && p.protects(d.ID):
			continue
		case normalValue(step.Old) != normalValue(step.New):
			step.Action = Alter
		default:
			continue
		}
		change.Steps = append(change.Steps, p.checked(d, step))
	}
	change.Steps = append(change.Steps, p.surplus(d.ID, d)...)
	if actual != nil || d.Kind == User && len(change.Steps) == 0 {
		change.Action = actionOf(change.Steps, Alter)
	}
	if change.Action != Add && len(change.Steps) == 0 {
		p.Unchanged++
		return
	}
	p.Changes = append(p.Changes, change)
}

// actionOf returns action if any of the steps does something, and Keep otherwise.
func actionOf(steps []Step, action Action) Action {
	if slices.ContainsFunc(steps, func(s Step) bool { return s.Action != Keep }) {
		return action
	}
	return Keep
}

// checked turns a step that apply cannot take into a fault.
func (p *Plan) checked(d *Declared, s Step) Step {
	var problem string
	switch {
	case s.Item.Type == ACL && p.cluster.NoACLs:
		problem = "has ACLs, but the cluster enforces none: set authorizer.class.name on its brokers"
	case s.Item.Type == Password && p.protects(d.ID):
		p.Faults = append(p.Faults, Note{d.PlaceOf(s.Item), d.ID.String() + " is the login of the cluster's own tools, so files may not " +
			"set its password: give the KafkaUser another name; `millrace user passwd` changes the password"})
		s.Action, s.Reason = Keep, "protected"
		return s
	case s.Action != Alter:
		return s
	case s.Item.Type == Password && p.mayBeSuper(d.ID):
		note := Note{d.PlaceOf(s.Item), fmt.Sprintf("files may not replace the password of %s, who counts as a super user: "+
			"give the KafkaUser another name, or run `millrace user passwd %[1]s` first", d.Name)}
		if s.unchecked() { // It may be the same password.
			p.Warnings = append(p.Warnings, note)
		} else {
			p.Faults = append(p.Faults, note)
		}
		s.Action, s.Reason = Keep, "protected"
		return s
	case s.Item.Type == Partitions && d.Items.Count(Partitions) < p.cluster.Resources[d.ID].Count(Partitions):
		problem = fmt.Sprintf("has %s partitions, which cannot be lowered to %s: correct the file, or move to a new topic", s.Old, s.New)
	case s.Item.Type == Replicas:
		problem = fmt.Sprintf("has replication factor %s, not %s, and apply moves no data: correct the file, or run "+
			"`millrace topic alter %s --replication-factor %s`", s.Old, s.New, d.Name, s.New)
	default:
		return s
	}
	fault := Note{d.PlaceOf(s.Item), d.ID.String() + " " + problem}
	if len(p.Faults) == 0 || p.Faults[len(p.Faults)-1].Text != fault.Text {
		p.Faults = append(p.Faults, fault)
	}
	if s.Action == Alter {
		s.Action, s.Reason = Keep, "the files say "+s.New
	}
	return s
}

// Drift reports whether the cluster differs from the files. A password that cannot be checked does not count.
func (p *Plan) Drift() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return len(c.Steps) != 1 || !c.Steps[0].unchecked() })
}

// Claims returns the records to write, given how many of the changes are done. The caller has entered the IDs of new topics in
// the cluster. A claim on a resource with a pending change stays as it is, so a run that failed can be repeated.
func (p *Plan) Claims(done int) (records []Claim) {
	if p.options.Owner == "" {
		return nil
	}
	pending := map[ID]bool{}
	for _, c := range p.Changes[done:] {
		pending[c.ID] = c.Declared != nil || c.Action != Keep // A renamed topic is given up at once: no later run may know of it.
	}
	for _, c := range p.cluster.Claims {
		_, wanted := p.wanted[c.ID]
		if !pending[c.ID] && (p.ends(c) || c.Owner == p.options.Owner && !wanted && !p.held[c.ID]) {
			records = append(records, c.released())
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.wanted), compareIDs) {
		old, claimed := p.ownClaim(id)
		if c := p.newClaim(id, old); !pending[id] && (!claimed || !old.equal(c.claimValue)) {
			records = append(records, c)
		}
	}
	// New claims go first, so that a topic is never without one.
	slices.Reverse(records)
	return records
}

// newClaim returns the owner's claim on a resource once the plan has run.
func (p *Plan) newClaim(id ID, old Claim) Claim {
	c := Claim{claimKey{p.options.Owner, id}, old.claimValue}
	c.Items = slices.Sorted(slices.Values(p.wanted[id]))
	if id.Kind == Topic {
		c.TopicID = p.cluster.TopicIDs[id.Name]
	}
	if d := p.declared[id]; d != nil {
		c.Object, c.Label, c.File = d.object, d.label, relativeFile(p.files.absolute(d.Place.File), p.options.Paths, old.File)
		// A run on a part of the files, or on a pipe, leaves the record of the whole.
		if !isPath(c.Owner) && len(p.options.Paths) > 0 && !old.Encloses(p.options.Paths) {
			c.Paths = p.options.Paths
		}
	}
	return c
}

package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"strings"

	"millrace/bench/profile"
)

// line identifies a line of source code.
type line struct {
	file   string
	number int
}

// state maps the locks that a function has acquired (true) or released (false), named by type and field. It is never modified.
type state map[string]bool

// sections are the critical sections of exclusive locks.
type sections struct {
	states   map[line]state
	acquires map[line]string
}

func newSections() *sections { return &sections{map[line]state{}, map[line]string{}} }

// held returns the locks that are held on a stack. The innermost function that touches a lock decides, since it may
// have released its caller's.
func (s *sections) held(frames []profile.Frame) []string {
	var locks []string
	seen := map[string]bool{}
	for _, f := range frames {
		for lock, taken := range s.states[line{f.File, int(f.Line)}] {
			if taken && !seen[lock] {
				locks = append(locks, lock)
			}
			seen[lock] = true
		}
	}
	return locks
}

// awaited returns the lock that a stack is taking, if any.
func (s *sections) awaited(frames []profile.Frame) []string {
	for _, f := range frames {
		if lock, ok := s.acquires[line{f.File, int(f.Line)}]; ok {
			return []string{lock}
		}
	}
	return nil
}

// walker follows the statements of one package.
type walker struct {
	*sections
	files *token.FileSet
	info  *types.Info
	pkg   string
}

// block records the state of each line and returns the state at the end.
func (w walker) block(list []ast.Stmt, in state) state {
	for _, s := range list {
		in = w.statement(s, in)
	}
	return in
}

func (w walker) statement(s ast.Stmt, in state) state {
	from := w.files.Position(s.Pos())
	for n := from.Line; n <= w.files.Position(s.End()).Line; n++ {
		w.states[line{from.Filename, n}] = in // nested statements overwrite theirs
	}
	switch s := s.(type) {
	case *ast.ExprStmt:
		lock, method := w.lockCall(s.X)
		if method == "Lock" || method == "RLock" {
			w.acquires[line{from.Filename, from.Line}] = lock
		}
		if method == "Lock" || method == "Unlock" {
			return in.with(lock, method == "Lock")
		}
	case *ast.BlockStmt:
		return w.block(s.List, in)
	case *ast.LabeledStmt:
		return w.statement(s.Stmt, in)
	case *ast.ForStmt:
		return w.branches(in, s.Body)
	case *ast.RangeStmt:
		return w.branches(in, s.Body)
	case *ast.IfStmt:
		return w.choice(s, in)
	case *ast.SwitchStmt:
		return w.branches(in, s.Body.List...)
	case *ast.TypeSwitchStmt:
		return w.branches(in, s.Body.List...)
	case *ast.SelectStmt:
		return w.branches(in, s.Body.List...)
	}
	return in
}

// choice follows an if statement, whose condition may be a TryLock or its negation.
func (w walker) choice(s *ast.IfStmt, in state) state {
	then, otherwise := in, in
	if lock, method := w.lockCall(s.Cond); method == "TryLock" {
		then = in.with(lock, true)
	} else if not, ok := s.Cond.(*ast.UnaryExpr); ok {
		if lock, method := w.lockCall(not.X); method == "TryLock" {
			otherwise = in.with(lock, true)
		}
	}
	ends := w.exits(then, s.Body)
	if s.Else == nil {
		return merge(in, append(ends, otherwise))
	}
	return merge(in, append(ends, w.exits(otherwise, s.Else)...))
}

// branches follows statements of which one or none is run.
func (w walker) branches(in state, all ...ast.Stmt) state {
	ends := []state{in}
	for _, s := range all {
		ends = append(ends, w.exits(in, s)...)
	}
	return merge(in, ends)
}

// exits follows a branch and returns its state, unless it jumps away.
func (w walker) exits(in state, s ast.Stmt) []state {
	list := []ast.Stmt{s}
	switch s := s.(type) {
	case *ast.BlockStmt:
		list = s.List
	case *ast.CaseClause:
		list = s.Body
	case *ast.CommClause:
		list = s.Body
	}
	out := w.block(list, in)
	if len(list) > 0 {
		switch list[len(list)-1].(type) {
		case *ast.ReturnStmt, *ast.BranchStmt:
			return nil
		}
	}
	return []state{out}
}

// merge treats a lock as held if any path holds it, so that shares are overestimated rather than underestimated.
func merge(in state, paths []state) state {
	if len(paths) == 0 {
		return in
	}
	out := state{}
	for _, path := range paths {
		for lock, taken := range path {
			out[lock] = out[lock] || taken
		}
	}
	return out
}

func (s state) with(lock string, taken bool) state {
	out := state{}
	maps.Copy(out, s)
	out[lock] = taken
	return out
}

// lockCall recognises a call of a method of a sync.Mutex, RWMutex or Locker.
func (w walker) lockCall(e ast.Expr) (lock, method string) {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return "", ""
	}
	callee, _ := call.Fun.(*ast.SelectorExpr)
	selection := w.info.Selections[callee]
	if selection == nil || selection.Obj().Pkg() == nil || selection.Obj().Pkg().Path() != "sync" {
		return "", ""
	}
	field, _ := callee.X.(*ast.SelectorExpr)
	switch owner := w.info.Selections[field]; {
	case len(selection.Index()) > 1: // embedded
		lock = typeName(selection.Recv())
	case owner != nil:
		lock = typeName(owner.Recv()) + "." + field.Sel.Name
	default:
		lock = w.pkg + "." + types.ExprString(callee.X)
	}
	return lock, callee.Sel.Name
}

func typeName(t types.Type) string {
	return strings.TrimPrefix(types.TypeString(t, (*types.Package).Name), "*")
}

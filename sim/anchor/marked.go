package anchor

import (
	"errors"
	"go/ast"
	"go/token"
)

// statement returns the outermost statement or struct field that begins on the marked line.
func (a *Anchor) statement() (ast.Node, error) {
	for n := range ast.Preorder(a.file.syntax) {
		switch n.(type) {
		case *ast.BlockStmt, *ast.CaseClause:
		case ast.Stmt, *ast.Field:
			if a.onLine(n.Pos()) {
				return n, nil
			}
		}
	}
	return nil, errors.New("no statement begins on the marked line")
}

// expression returns the outermost condition or value on the marked line.
func (a *Anchor) expression() (ast.Expr, error) {
	for n := range ast.Preorder(a.file.syntax) {
		var found []ast.Expr
		for _, value := range valuesOf(n) {
			found = append(found, a.operandsOnLine(value)...)
		}

		if len(found) == 1 {
			return found[0], nil
		}
		if len(found) > 1 {
			return nil, errors.New("the marked line has several values or operands; give the intended one its own line")
		}
	}
	return nil, errors.New("the marked line has no whole condition or value")
}

func valuesOf(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.IfStmt:
		return []ast.Expr{n.Cond}
	case *ast.ForStmt:
		if n.Cond != nil {
			return []ast.Expr{n.Cond}
		}
	case *ast.CaseClause:
		return n.List
	case *ast.AssignStmt:
		return n.Rhs
	case *ast.ReturnStmt:
		return n.Results
	case *ast.SendStmt:
		return []ast.Expr{n.Value}
	case *ast.KeyValueExpr:
		return []ast.Expr{n.Value}
	}
	return nil
}

// operandsOnLine returns the largest parts of a chain of && and || that lie wholly on the marked line.
func (a *Anchor) operandsOnLine(e ast.Expr) []ast.Expr {
	if a.onLine(e.Pos()) && a.onLine(e.End()) {
		return []ast.Expr{e}
	}

	chain, ok := ast.Unparen(e).(*ast.BinaryExpr)
	if !ok || (chain.Op != token.LAND && chain.Op != token.LOR) {
		return nil
	}
	return append(a.operandsOnLine(chain.X), a.operandsOnLine(chain.Y)...)
}

func (a *Anchor) onLine(p token.Pos) bool { return a.file.lines.Line(p) == a.line }

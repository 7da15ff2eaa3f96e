package meta

import (
	"fmt"
	"log/slog"
)

// raftLogger forwards the Raft library's log to slog. Its info messages cover every step of an election, so they are logged at
// debug level.
type raftLogger struct{ logger *slog.Logger }

func (l raftLogger) Debug(v ...any) { l.logger.Debug("raft", "detail", fmt.Sprint(v...)) }
func (l raftLogger) Debugf(format string, v ...any) {
	l.logger.Debug("raft", "detail", fmt.Sprintf(format, v...))
}
func (l raftLogger) Info(v ...any)                 { l.Debug(v...) }
func (l raftLogger) Infof(format string, v ...any) { l.Debugf(format, v...) }
func (l raftLogger) Warning(v ...any)              { l.logger.Warn("raft", "detail", fmt.Sprint(v...)) }
func (l raftLogger) Warningf(format string, v ...any) {
	l.logger.Warn("raft", "detail", fmt.Sprintf(format, v...))
}
func (l raftLogger) Error(v ...any) { l.logger.Error("raft", "detail", fmt.Sprint(v...)) }
func (l raftLogger) Errorf(format string, v ...any) {
	l.logger.Error("raft", "detail", fmt.Sprintf(format, v...))
}
func (l raftLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l raftLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (l raftLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l raftLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }

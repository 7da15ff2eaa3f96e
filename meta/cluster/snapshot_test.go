package cluster

import "millrace/internal/fields"

func (m *Machine) Snapshot(dst []byte) ([]byte, error) {
	return append(dst, fields.Bytes(m.View())...), nil
}

func (m *Machine) Restore(snapshot []byte) error {
	install, err := m.Load(snapshot)
	if err == nil {
		install()
	}
	return err
}

package cluster

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"millrace/internal/fields"
)

func appendQuotaEntity(dst []byte, e QuotaEntity) []byte {
	for _, part := range e {
		dst = append(dst, byte(part.Match))
		if part.Match == QuotaNamed {
			dst = fields.AppendText(dst, part.Name)
		}
	}
	return dst
}

func (r *reader) quotaEntity() (e QuotaEntity) {
	for i := range e {
		e[i].Match = QuotaMatch(r.Byte())
		if e[i].Match == QuotaNamed {
			e[i].Name = r.Text()
		}
	}
	return e
}

func appendQuotaSettings(dst []byte, list []QuotaSetting) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = append(dst, byte(s.Key))
		dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(s.Value))
	}
	return dst
}

func (r *reader) quotaSettings() []QuotaSetting {
	list := make([]QuotaSetting, r.Count(9))
	for i := range list {
		list[i] = QuotaSetting{
			Key:   QuotaKey(r.Byte()),
			Value: math.Float64frombits(r.Uint64()),
		}
	}
	return list
}

// AppendCommand implements Command.
func (c AlterQuotas) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAlterQuotas, commandVersion)
	dst = binary.AppendUvarint(dst, uint64(len(c.Changes)))
	for i := range c.Changes {
		dst = appendQuotaEntity(dst, c.Changes[i].Entity)
		dst = appendQuotaSettings(dst, c.Changes[i].Set)
	}
	return dst
}

func parseAlterQuotas(r *reader) AlterQuotas {
	c := AlterQuotas{Changes: make([]QuotaChange, r.Count(int(quotaParts)+1))}
	for i := range c.Changes {
		c.Changes[i] = r.quotaChange()
	}
	return c
}

func (r *reader) quotaChange() QuotaChange {
	return QuotaChange{
		Entity: r.quotaEntity(),
		Set:    r.quotaSettings(),
	}
}

func appendQuotaTable(dst []byte, quotas map[QuotaEntity]Quotas) []byte {
	entities := slices.SortedFunc(maps.Keys(quotas), compareQuotaEntities)
	return appendList(dst, entities, func(dst []byte, e QuotaEntity) []byte {
		dst = appendQuotaEntity(dst, e)
		return appendQuotaSettings(dst, quotas[e].settings())
	})
}

// settings returns the quotas that are set.
func (q Quotas) settings() (list []QuotaSetting) {
	for key, value := range q {
		if value != 0 {
			list = append(list, QuotaSetting{Key: QuotaKey(key), Value: value})
		}
	}
	return list
}

// quotas reads what appendQuotaTable wrote into the transaction's image. An entry that AlterQuotas would refuse fails the reader.
func (r *reader) quotas(t *transaction) {
	for range r.Count(int(quotaParts) + 1) {
		c := r.quotaChange()
		if r.Err() != nil {
			return
		}

		fault := c.fault()
		if fault == "" {
			fault = t.alterQuotas(&c).Message
		}
		if fault != "" {
			r.Fail(fmt.Errorf("quotas: %s", fault))
			return
		}
	}
}

// quotaTable reads what appendQuotaTable wrote, for the mirror's commands and state. Unlike quotas, it validates only the keys.
func (r *reader) quotaTable() map[QuotaEntity]Quotas {
	table := map[QuotaEntity]Quotas{}
	for range r.Count(int(quotaParts) + 1) {
		e := r.quotaEntity()
		var quotas Quotas
		for _, s := range r.quotaSettings() {
			if s.Key >= quotaKeys {
				r.Fail(fmt.Errorf("quota %d is unknown", s.Key))
				return nil
			}
			quotas[s.Key] = s.Value
		}
		table[e] = quotas
	}
	return table
}

-- The store's operations in Redis, each of them atomic. sqlite/documents.rs has the same rules.
--
-- KEYS: totals, sizes, uses, and for one document also its fields, its log and its replaced log.
-- ARGV: the operation, the format's version, the overheads of a record and a document, the id, and what the
-- operation takes. The answer is a word, a list of numbers and a list of texts.
-- An entry of a log is the record's tag, 8 bytes, and then the record. Positions have no gaps.

local totals, sizes, uses, fields, log, replaced = unpack(KEYS)
local operation, version, id = ARGV[1], ARGV[2], ARGV[5]
local record_overhead, document_overhead = tonumber(ARGV[3]), tonumber(ARGV[4])
local call = redis.call

local function answer(word, numbers, texts) return { word, numbers or {}, texts or {} } end
local function number(at) return tonumber(ARGV[at]) end

local found = call('HGET', totals, 'version')
if found and found ~= version then return answer('version', {}, { found }) end

local function total(name) return tonumber(call('HGET', totals, name) or 0) end
local function size_of(entry) return #entry - 8 + record_overhead end
local function measure(entries)
  local bytes = 0
  for _, entry in ipairs(entries) do bytes = bytes + size_of(entry) end
  return bytes
end

if operation == 'totals' then return answer('ok', { total('documents'), total('bytes') }) end
if operation == 'unused' then
  return answer('ok', {}, call('ZRANGEBYSCORE', uses, '-inf', '(' .. ARGV[6], 'LIMIT', 0, ARGV[7]))
end
if operation == 'largest' then return answer('ok', {}, call('ZREVRANGE', sizes, 0, number(6) - 1)) end

local NUMBERS = { 'undos', 'last', 'records', 'bytes', 'first_bytes', 'replaced_bytes' }
local values = call('HMGET', fields, 'verifier', 'infohash', unpack(NUMBERS))
local verifier, document = values[1], {}
for at, name in ipairs(NUMBERS) do document[name] = tonumber(values[at + 2] or 0) end
local first = document.last - document.records + 1
-- A tombstone is not in `uses`, so that it never expires. It has the second at which it was erased instead.
local used = tonumber(call('ZSCORE', uses, id) or call('HGET', fields, 'erased') or 0)
-- The size of a document that the Redis has evicted.
local lost = not verifier and call('ZSCORE', sizes, id)

local function save(documents, growth)
  for _, name in ipairs(NUMBERS) do call('HSET', fields, name, document[name]) end
  call('ZADD', sizes, document.bytes + document.replaced_bytes, id)
  call('HINCRBY', totals, 'documents', documents)
  call('HINCRBY', totals, 'bytes', growth)
end

-- The index in the log of the place in ARGV[7..9], if the log has that record.
local function index_of_place()
  local index = number(8) - first
  local entry = number(7) == document.undos and index >= 0 and call('LINDEX', log, index)
  return entry and entry:sub(1, 8) == ARGV[9] and index
end

if operation == 'summary' then
  if not verifier then return answer('none') end
  return answer('ok', { document.records, document.bytes, document.replaced_bytes, used }, { values[2] })
end

if operation == 'delete' then
  if used >= number(6) then return answer('none') end
  call('DEL', fields, log, replaced)
  call('ZREM', sizes, id)
  call('ZREM', uses, id)
  if not (verifier or lost) then return answer('none') end
  call('HINCRBY', totals, 'documents', -1)
  call('HINCRBY', totals, 'bytes', -(document_overhead + (lost or document.bytes + document.replaced_bytes)))
  return answer('ok')
end

if operation == 'undo' then
  local entries = call('LRANGE', replaced, 0, -1)
  if #entries == 0 then return answer('none') end
  local snapshot = size_of(call('LPOP', log))
  for at = #entries, 1, -1 do call('LPUSH', log, entries[at]) end
  call('DEL', replaced)
  document.records = document.records - 1 + #entries
  document.bytes = document.bytes - snapshot + document.replaced_bytes
  document.first_bytes, document.replaced_bytes = size_of(entries[1]), 0
  document.undos = (document.undos + 1) % 65536
  save(0, -snapshot)
  return answer('ok')
end

if verifier and verifier ~= ARGV[6] then return answer('wrong_secret') end
if verifier and document.records == 0 then return answer('deleted') end
-- A Redis that evicts keys may have taken its fields, its log, or both.
if lost or call('LLEN', log) ~= document.records then return answer('damaged') end
local now = ARGV[10]

if operation == 'erase' then
  local growth = verifier and -(document.bytes + document.replaced_bytes) or document_overhead
  if growth > 0 and total('bytes') + growth > number(12) then return answer('store_full') end
  if growth > number(13) then return answer('address_full') end
  -- A Redis without memory runs a script to its end if the first write frees some.
  if verifier then call('DEL', log, replaced) end
  call('HSET', totals, 'version', version)
  call('HSET', fields, 'verifier', ARGV[6], 'infohash', ARGV[14], 'erased', now)
  call('ZREM', uses, id)
  for _, name in ipairs(NUMBERS) do document[name] = 0 end
  save(verifier and 0 or 1, growth)
  return answer('ok', { 0, 0, 0, math.max(growth, 0) })
end

if operation == 'load' then
  local index, room = index_of_place(), number(11)
  if not index and document.bytes > room then return answer('needs', { document.bytes }) end
  local start = index and index + 1 or 0
  local entries = call('LRANGE', log, start, -1)
  if measure(entries) > room then return answer('needs', { measure(entries) }) end
  -- It may fail, because a Redis without memory still serves what it has.
  if verifier and used < number(12) then redis.pcall('ZADD', uses, now, id) end
  return answer(index and 'rest' or 'whole',
    { document.records, document.bytes, document.first_bytes, document.undos, first + start }, entries)
end

local max_document, max_store, max_growth, entry = number(11), number(12), number(13), ARGV[15] .. ARGV[16]
local size = size_of(entry)
local growth, bytes, old = size, document.bytes + size, nil
if operation == 'compact' then
  local index = index_of_place()
  if not index then return answer('stale') end
  old = call('LRANGE', log, 0, index)
  growth, bytes = size - document.replaced_bytes, bytes - measure(old)
elseif not verifier then
  growth = growth + document_overhead
end
if bytes > math.max(max_document, document.bytes) then return answer('document_full') end
if growth > 0 and total('bytes') + growth > max_store then return answer('store_full') end
if growth > max_growth then return answer('address_full') end

-- Redis refuses a script for want of memory only at its first write, so none is left half done.
call('HSET', totals, 'version', version)
call('HSET', fields, 'verifier', ARGV[6], 'infohash', ARGV[14])
if old then
  call('DEL', replaced)
  for _, one in ipairs(old) do call('RPUSH', replaced, one) end
  call('LTRIM', log, #old, -1)
  call('LPUSH', log, entry)
  document.records, document.replaced_bytes = document.records - #old, measure(old)
  document.undos = (document.undos + 1) % 65536
else
  call('RPUSH', log, entry)
  document.last = document.last + 1
end
if old or not verifier then document.first_bytes = size end
document.records, document.bytes = document.records + 1, bytes
call('ZADD', uses, now, id)
save(verifier and 0 or 1, growth)
return answer('ok', { document.records, document.bytes, document.first_bytes, math.max(growth, 0) })

/* Lua that undoes the writes of an effect which has refused or failed.
 *
 * Redis cannot roll back, and a copy of each key would take longer the larger the key is.  So before a known
 * write, perform() saves the *cells* that it may change: a string, a field, a member or the length of a list.
 * A cell is the command that reads it, with its old value and its key's time to live.  For a sorted set, each
 * argument counts as a member.
 *
 * The cells are restored in reverse order, but only if the effect has left its own key changed, because an
 * effect may keep a record of its refusals elsewhere.  Nothing is restored after an unknown write, on which
 * the cells may depend.  perform() also returns whether writes have stayed, and adds that to an error.
 *
 * have_others_written() returns nil if it may not ask, or if the cells may be in another database.  A command
 * without flags has subcommands, which may write. */
#ifndef GUARD_REDIS_UNDO_H
#define GUARD_REDIS_UNDO_H

/* It ends with the first line of the function `effect`.  In `writes`, the command that reads the cells
 * follows those that write them; a table would have to be built for each call. */
#define EFFECT_SCRIPT                                                                                        \
    "local cells, others = {}, {}\n"                                                                         \
    "local writes = [[ SET SETNX SETEX PSETEX GETSET GETDEL INCR INCRBY INCRBYFLOAT DECR DECRBY :GET\n"      \
    "  HSET HSETNX HMSET HDEL HINCRBY HINCRBYFLOAT :HGET SADD SREM :SISMEMBER DEL :DUMP\n"                   \
    "  ZADD ZREM ZINCRBY :ZSCORE LPUSH RPUSH LPOP RPOP :LLEN EXPIRE PEXPIRE PERSIST :EXISTS]]\n"             \
    "local function read(cell)\n"                                                                            \
    "  local value = redis.pcall(unpack(cell))\n"                                                            \
    "  return type(value) == 'table' and value.double or value or false\n"                                   \
    "end\n"                                                                                                  \
    "local function read_cells(name, probe, args)\n"                                                         \
    "  local found, can_undo = {}, true\n"                                                                   \
    "  local has_members = probe == 'HGET' or probe == 'SISMEMBER' or probe == 'ZSCORE'\n"                   \
    "  local last = (has_members or probe == 'DUMP') and #args or 1\n"                                       \
    "  for i = has_members and 2 or 1, last, probe == 'HGET' and name ~= 'HDEL' and 2 or 1 do\n"             \
    "    local cell = has_members and {probe, args[1], args[i]} or {probe, args[i]}\n"                       \
    "    cell.name, cell.old = name, read(cell)\n"                                                           \
    "    cell.ttl = has_members and i > 2 and found[1].ttl or redis.pcall('PTTL', cell[2])\n"                \
    "    can_undo = can_undo and type(cell.old) ~= 'table' and type(cell.ttl) == 'number'\n"                 \
    "    found[#found + 1] = cell\n"                                                                         \
    "  end\n"                                                                                                \
    "  return found, can_undo and not (name:find('EXPIRE') and (tonumber(args[2]) or 0) <= 0)\n"             \
    "end\n"                                                                                                  \
    "local function watch(call) return function(name, ...)\n"                                                \
    "  local upper, found, can_undo = tostring(name):upper(), {}, false\n"                                   \
    "  local at = writes:find(' ' .. upper .. ' ', 1, true)\n"                                               \
    "  if at then found, can_undo = read_cells(upper, writes:match(':(%u+)', at), {...}) end\n"              \
    "  local reply = call(name, ...)\n"                                                                      \
    "  if type(reply) == 'table' and reply.err then return reply end\n"                                      \
    "  if not can_undo then others[upper] = true return reply end\n"                                         \
    "  for _, cell in ipairs(found) do\n"                                                                    \
    "    cells[#cells + 1] = cell\n"                                                                         \
    "    if cell[1] == 'LLEN' then\n"                                                                        \
    "      cell.reply = {}\n"                                                                                \
    "      for i, item in ipairs(type(reply) == 'table' and reply or {reply or nil}) do\n"                   \
    "        cell.reply[i] = item\n"                                                                         \
    "      end\n"                                                                                            \
    "    end\n"                                                                                              \
    "  end\n"                                                                                                \
    "  return reply\n"                                                                                       \
    "end end\n"                                                                                              \
    "local function have_others_written()\n"                                                                 \
    "  for name in pairs(others) do\n"                                                                       \
    "    local info = redis.pcall('COMMAND', 'INFO', name)[1]\n"                                             \
    "    if not info or name == 'SELECT' then return nil end\n"                                              \
    "    local has_written = #info[3] == 0\n"                                                                \
    "    for _, flag in ipairs(info[3]) do has_written = has_written or flag.ok == 'write' end\n"            \
    "    if has_written then return true end\n"                                                              \
    "  end\n"                                                                                                \
    "  return false\n"                                                                                       \
    "end\n"                                                                                                  \
    "local function find_changed_keys()\n"                                                                   \
    "  local changed, seen = {}, {}\n"                                                                       \
    "  for _, cell in ipairs(cells) do\n"                                                                    \
    "    local key, id = cell[2], cell[1] .. ' ' .. tostring(cell[3])\n"                                     \
    "    seen[key] = seen[key] or {is_new = cell.ttl == -2}\n"                                               \
    "    if seen[key].is_new then changed[key] = redis.call('PTTL', key) ~= -2 or nil\n"                     \
    "    elseif not seen[key][id] and read(cell) ~= cell.old then changed[key] = true end\n"                 \
    "    seen[key][id] = true\n"                                                                             \
    "  end\n"                                                                                                \
    "  return changed\n"                                                                                     \
    "end\n"                                                                                                  \
    "local function restore(cell)\n"                                                                         \
    "  local r, probe, key, member, old = redis.call, cell[1], cell[2], cell[3], cell.old\n"                 \
    "  local side = cell.name:sub(1, 1)\n"                                                                   \
    "  if cell.name:find('PUSH') then r(side .. 'POP', key, cell.reply[1] - old)\n"                          \
    "  elseif probe == 'LLEN' then\n"                                                                        \
    "    for i = #cell.reply, 1, -1 do r(side .. 'PUSH', key, cell.reply[i]) end\n"                          \
    "  elseif read(cell) == old then\n"                                                                      \
    "  elseif probe == 'SISMEMBER' then r(old == 1 and 'SADD' or 'SREM', key, member)\n"                     \
    "  elseif not member and not old then r('DEL', key)\n"                                                   \
    "  elseif not old then r(probe == 'HGET' and 'HDEL' or 'ZREM', key, member)\n"                           \
    "  elseif probe == 'HGET' then r('HSET', key, member, old)\n"                                            \
    "  elseif probe == 'ZSCORE' then r('ZADD', key, old, member)\n"                                          \
    "  elseif probe == 'GET' then r('SET', key, old)\n"                                                      \
    "  else r('RESTORE', key, 0, old, 'REPLACE') end\n"                                                      \
    "  if cell.ttl == r('PTTL', key) then\n"                                                                 \
    "  elseif cell.ttl >= 0 then r('PEXPIRE', key, cell.ttl)\n"                                              \
    "  else r('PERSIST', key) end\n"                                                                         \
    "end\n"                                                                                                  \
    "local function undo(key)\n"                                                                             \
    "  local changed, has_written = find_changed_keys(), have_others_written()\n"                            \
    "  if not changed[key] or has_written ~= false then return not has_written and not next(changed) end\n"  \
    "  for i = #cells, 1, -1 do restore(cells[i]) end\n"                                                     \
    "  return true\n"                                                                                        \
    "end\n"                                                                                                  \
    "local function perform(effect, key, arg)\n"                                                             \
    "  local api = {call = watch(redis.call), pcall = watch(redis.pcall)}\n"                                 \
    "  setmetatable(api, {__index = redis})\n"                                                               \
    "  local ok, said = xpcall(function() return effect(key, arg, api, api) end,\n"                          \
    "    function(e) return e end)\n"                                                                        \
    "  local failed = not ok or said == 'FAILURE' or type(said) == 'table' and said.err\n"                   \
    "  local has_kept = failed and not undo(key)\n"                                                          \
    "  if has_kept and (not ok or said ~= 'FAILURE') then\n"                                                 \
    "    local note = '; the earlier writes of the effect were not undone'\n"                                \
    "    said = type(said) == 'table' and {err = tostring(said.err) .. note} or tostring(said) .. note\n"    \
    "  end\n"                                                                                                \
    "  if not ok then error(said, 0) end\n"                                                                  \
    "  return said, has_kept\n"                                                                              \
    "end\n"                                                                                                  \
    "local function effect(key, arg, redis, server)\n"

#endif /* GUARD_REDIS_UNDO_H */

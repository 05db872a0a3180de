-- A TPC-C-like test for sysbench: `prepare` loads the tables, and each event of `run` is one transaction.
--
-- It has TPC-C's tables, transactions, weights and key skew, but no think times. The warehouses are scaled instead of
-- their number, clients choose one for each transaction, and descriptive columns are merged into `info`.

sysbench.cmdline.options = {table_size = {'The number of customers in a district', 3000}}

local WAREHOUSES, DISTRICTS = 4, 10
local SYLLABLES = {'BAR', 'OUGHT', 'ABLE', 'PRI', 'PRES', 'ESE', 'ANTI', 'CALLY', 'ATION', 'EING'}
local uniform = sysbench.rand.uniform
local driver, connection, customers, items, names

function thread_init()
  driver = sysbench.sql.driver()  -- The connection does not keep its driver from being garbage collected.
  connection = driver:connect()
  customers = sysbench.opt.table_size
  items, names = math.floor(customers * 100 / 3), math.min(1000, math.ceil(customers / 3))
end

-- Formats and runs a statement, and returns its rows.
local function sql(...)
  local result, rows = connection:query(string.format(...)), {}
  if result == nil then return rows end  -- A null pointer equals nil, but counts as true.
  for i = 1, result.nrows do rows[i] = result:fetch_row() end
  return rows
end

-- Returns the first column of the first row, or nil if there are no rows.
local function number(...)
  local row = sql(...)[1]
  return row and tonumber(row[1])
end

local function chance(percent) return uniform(1, 100) <= percent end
local function text(length) return sysbench.rand.string(string.rep('@', length)) end
local function other_warehouse(w) return (w + uniform(0, WAREHOUSES - 2)) % WAREHOUSES + 1 end

-- NURand's constant C is fixed, so that every block has the same hot keys.
local function nurand(a, low, high)
  return (bit.bor(uniform(0, a), uniform(low, high)) + 123) % (high - low + 1) + low
end

local function last_name(n)
  return SYLLABLES[math.floor(n / 100) + 1] .. SYLLABLES[math.floor(n / 10) % 10 + 1] .. SYLLABLES[n % 10 + 1]
end

-- Creates a table and calls `fill` with each combination of ids up to `counts`. Indexes exist from the start, so that
-- the store needs no import service.
local function create(name, columns, counts, fill)
  sql('CREATE TABLE %s (%s)', name, columns)
  connection:bulk_insert_init('INSERT INTO ' .. name .. ' VALUES')
  for i = 1, counts[1] do
    for j = 1, counts[2] or 1 do
      for k = 1, counts[3] or 1 do fill(i, j, k) end
    end
  end
  connection:bulk_insert_done()
end

local function add(...) connection:bulk_insert_next('(' .. string.format(...) .. ')') end

-- The columns w, d, c, o and i hold the ids of a warehouse, district, customer, order and item.
function prepare()
  thread_init()
  local per_customer = {WAREHOUSES, DISTRICTS, customers}
  local function is_new(o) return o > 0.7 * customers end
  local function line_count(o) return 5 + o % 11 end

  create('item', 'i INT PRIMARY KEY, price DECIMAL(5, 2), info VARCHAR(74)', {items},
    function(i) add("%d, %.2f, '%s'", i, uniform(100, 10000) / 100, text(74)) end)
  create('warehouse', 'w INT PRIMARY KEY, ytd DECIMAL(16, 2), info VARCHAR(80)', {WAREHOUSES},
    function(w) add("%d, %d, '%s'", w, 10 * customers * DISTRICTS, text(80)) end)
  create('stock', [[w INT, i INT, quantity INT, ytd INT, order_count INT, remote_count INT, info VARCHAR(290),
                    PRIMARY KEY (w, i)]], {WAREHOUSES, items},
    function(w, i) add("%d, %d, %d, 0, 0, 0, '%s'", w, i, uniform(10, 100), text(290)) end)
  create('district', 'w INT, d INT, next_o INT, ytd DECIMAL(16, 2), info VARCHAR(80), PRIMARY KEY (w, d)',
    {WAREHOUSES, DISTRICTS},
    function(w, d) add("%d, %d, %d, %d, '%s'", w, d, customers + 1, 10 * customers, text(80)) end)
  create('customer', [[w INT, d INT, c INT, last_name VARCHAR(16), first_name VARCHAR(16), credit CHAR(2),
                       balance DECIMAL(16, 2), ytd DECIMAL(16, 2), payments INT, deliveries INT, info VARCHAR(600),
                       PRIMARY KEY (w, d, c), KEY by_name (w, d, last_name, first_name)]], per_customer,
    function(w, d, c)
      add("%d, %d, %d, '%s', '%s', '%s', -10, 10, 1, 0, '%s'", w, d, c,
          last_name(c <= names and c - 1 or nurand(255, 0, names - 1)), text(12), chance(10) and 'BC' or 'GC',
          text(uniform(400, 600)))
    end)
  create('history', 'w INT, d INT, c_w INT, c_d INT, c INT, paid DATETIME, amount DECIMAL(6, 2), info CHAR(24)',
    per_customer, function(w, d, c) add("%d, %d, %d, %d, %d, NOW(), 10, '%s'", w, d, w, d, c, text(24)) end)
  create('orders', [[w INT, d INT, o INT, c INT, entered DATETIME, carrier INT, line_count INT,
                     PRIMARY KEY (w, d, o), KEY by_customer (w, d, c, o)]], per_customer,
    function(w, d, o)
      add('%d, %d, %d, %d, NOW(), %s, %d', w, d, o, o, is_new(o) and 'NULL' or uniform(1, 10), line_count(o))
    end)
  create('new_order', 'w INT, d INT, o INT, PRIMARY KEY (w, d, o)', per_customer,
    function(w, d, o) if is_new(o) then add('%d, %d, %d', w, d, o) end end)
  create('order_line', [[w INT, d INT, o INT, n INT, i INT, supplier INT, delivered DATETIME, quantity INT,
                         amount DECIMAL(6, 2), info CHAR(24), PRIMARY KEY (w, d, o, n)]], per_customer,
    function(w, d, o)
      for n = 1, line_count(o) do
        add("%d, %d, %d, %d, %d, %d, %s, 5, %.2f, '%s'", w, d, o, n, uniform(1, items), w,
            is_new(o) and 'NULL' or 'NOW()', is_new(o) and uniform(1, 999999) / 100 or 0, text(24))
      end
    end)
end

local function in_district(w, d) return string.format('w = %d AND d = %d', w, d) end

local function choose_customer(district)
  if chance(40) then return nurand(1023, 1, customers) end
  local rows = sql("SELECT c FROM customer USE INDEX (by_name) WHERE %s AND last_name = '%s' ORDER BY first_name",
                   district, last_name(nurand(255, 0, names - 1)))
  return tonumber(rows[math.ceil(#rows / 2)][1])
end

local function new_order(w, d)
  local district, c, ordered, lines = in_district(w, d), nurand(1023, 1, customers), {}, {}
  for n = 1, uniform(5, 15) do ordered[n] = nurand(8191, 1, items) end
  table.sort(ordered)  -- Locking the stock in order avoids deadlocks.
  if chance(1) then ordered[#ordered] = items + 1 end

  sql('SELECT info FROM warehouse WHERE w = %d', w)
  sql('SELECT last_name, credit FROM customer WHERE %s AND c = %d', district, c)
  local o = number('SELECT next_o FROM district WHERE %s FOR UPDATE', district)
  sql('UPDATE district SET next_o = %d WHERE %s', o + 1, district)
  sql('INSERT INTO orders VALUES (%d, %d, %d, %d, NOW(), NULL, %d)', w, d, o, c, #ordered)
  sql('INSERT INTO new_order VALUES (%d, %d, %d)', w, d, o)
  for n, i in ipairs(ordered) do
    local price = number('SELECT price, info FROM item WHERE i = %d', i)
    if not price then return 'ROLLBACK' end
    local supplier, quantity = chance(1) and other_warehouse(w) or w, uniform(1, 10)
    local left = number('SELECT quantity, info FROM stock WHERE w = %d AND i = %d FOR UPDATE', supplier, i) - quantity
    sql([[UPDATE stock SET quantity = %d, ytd = ytd + %d, order_count = order_count + 1,
          remote_count = remote_count + %d WHERE w = %d AND i = %d]],
        left < 10 and left + 91 or left, quantity, supplier == w and 0 or 1, supplier, i)
    lines[n] = string.format("(%d, %d, %d, %d, %d, %d, NULL, %d, %.2f, '%s')", w, d, o, n, i, supplier, quantity,
                             quantity * price, text(24))
  end
  sql('INSERT INTO order_line VALUES %s', table.concat(lines, ','))
end

local function payment(w, d)
  local amount, c_w, c_d = uniform(100, 500000) / 100, w, d
  if chance(15) then c_w, c_d = other_warehouse(w), uniform(1, DISTRICTS) end
  local district, home = in_district(w, d), in_district(c_w, c_d)
  sql('UPDATE warehouse SET ytd = ytd + %.2f WHERE w = %d', amount, w)
  sql('SELECT info FROM warehouse WHERE w = %d', w)
  sql('UPDATE district SET ytd = ytd + %.2f WHERE %s', amount, district)
  sql('SELECT info FROM district WHERE %s', district)
  local c = choose_customer(home)
  sql('SELECT * FROM customer WHERE %s AND c = %d FOR UPDATE', home, c)
  sql([[UPDATE customer SET balance = balance - %.2f, ytd = ytd + %.2f, payments = payments + 1,
        info = IF(credit = 'BC', LEFT(CONCAT('%s', info), 600), info) WHERE %s AND c = %d]],
      amount, amount, text(24), home, c)
  sql("INSERT INTO history VALUES (%d, %d, %d, %d, %d, NOW(), %.2f, '%s')", w, d, c_w, c_d, c, amount, text(24))
end

local function order_status(w, d)
  local district = in_district(w, d)
  local c = choose_customer(district)
  sql('SELECT balance, first_name, last_name FROM customer WHERE %s AND c = %d', district, c)
  local o = number([[SELECT o, entered, carrier FROM orders USE INDEX (by_customer) WHERE %s AND c = %d
                     ORDER BY o DESC LIMIT 1]], district, c)
  sql('SELECT i, supplier, quantity, amount, delivered FROM order_line WHERE %s AND o = %d', district, o)
end

local function delivery(w)
  local carrier = uniform(1, 10)
  for d = 1, DISTRICTS do
    local district = in_district(w, d)
    local o = number('SELECT o FROM new_order WHERE %s ORDER BY o LIMIT 1 FOR UPDATE', district)
    if o then
      local order = district .. ' AND o = ' .. o
      sql('DELETE FROM new_order WHERE %s', order)
      -- The order may be newer than the snapshot, so its rows are read after they are updated.
      sql('UPDATE orders SET carrier = %d WHERE %s', carrier, order)
      sql('UPDATE order_line SET delivered = NOW() WHERE %s', order)
      local c = number('SELECT c FROM orders WHERE %s', order)
      local total = number('SELECT SUM(amount) FROM order_line WHERE %s', order)
      sql('UPDATE customer SET balance = balance + %.2f, deliveries = deliveries + 1 WHERE %s AND c = %d',
          total, district, c)
    end
  end
end

local function stock_level(w, d)
  local o = number('SELECT next_o FROM district WHERE %s', in_district(w, d))
  sql([[SELECT /*+ INL_JOIN(s) */ COUNT(DISTINCT s.i) FROM order_line l JOIN stock s ON s.w = l.w AND s.i = l.i
        WHERE l.w = %d AND l.d = %d AND l.o BETWEEN %d AND %d AND s.quantity < %d]],
      w, d, o - 20, o - 1, uniform(10, 20))
end

local MIX = {{new_order, 45}, {payment, 43}, {order_status, 4}, {delivery, 4}, {stock_level, 4}}

local function choose_transaction()
  local draw = uniform(1, 100)
  for _, entry in ipairs(MIX) do
    draw = draw - entry[2]
    if draw <= 0 then return entry[1] end
  end
end

local transaction  -- It stays set while sysbench retries an event, so that deadlocks do not change the mix.

function event()
  transaction = transaction or choose_transaction()
  sql('BEGIN')
  sql(transaction(uniform(1, WAREHOUSES), uniform(1, DISTRICTS)) or 'COMMIT')
  transaction = nil
end

-- A lock wait timeout leaves the transaction open, and the next BEGIN would commit it.
function sysbench.hooks.before_restart_event() sql('ROLLBACK') end

//! An order-entry application after TPC-C. It has the writes that endanger a schema change on Galera: transactions over
//! parents and children, hot rows, UPDATEs that change nothing, upserts, cascades, and a trigger that seldom writes.
//!
//! Its clients conflict with each other, so error 1213 comes without any schema change too.

use super::super::{Error, Sandbox};
use super::tables::{CUSTOMERS, wait_until_applied};
use super::{Application, Cycle, Dice, Invariant, Profile, Request, fill, prepare};

/// Each order and each payment updates one of these few rows.
const DISTRICTS: u64 = 10;
const PRODUCTS: u64 = 1_000;
const PRICE: u64 = 5;
/// Of the orders that are there from the start, only so many have items: a large shop is filled in half the time.
const INITIAL_ORDERS_WITH_ITEMS: u64 = 5_000;

#[derive(Clone, Debug)]
pub struct Shop {
    database: String,
    orders: u64,
}

impl Shop {
    /// Recreates the profile's database, with `profile.rows` orders.
    ///
    /// # Errors
    /// A node cannot be reached or refuses.
    pub async fn create(sandbox: &Sandbox, profile: &Profile) -> Result<Self, Error> {
        let (node, database) = (&sandbox.nodes()[0], &profile.database);
        node.execute(&format!("drop database if exists `{database}`")).await?;
        prepare(sandbox, database, profile.clients).await?;
        let orders = "alter table orders modify id int unsigned auto_increment, add views int not null default 0";
        node.execute_in(database, orders).await?;
        fill(sandbox, database, profile.rows, |_| ()).await?;
        for statement in definitions() {
            node.execute_in(database, &statement).await?;
            // This DDL goes as written, which is safe only while no write set follows it.
            wait_until_applied(sandbox).await?;
        }
        Ok(Self { database: database.clone(), orders: profile.rows })
    }

    pub fn invariants(&self) -> Vec<Invariant> {
        let Self { database: db, orders } = self;
        let payments = format!("(select ifnull(sum(amount), 0) from `{db}`.payments)");
        let quantity = format!("select ifnull(sum(quantity), 0) from `{db}`.items");
        let all = [
            (
                "an order's total is that of its items",
                format!(
                    "count(*) from `{db}`.orders o where (id <= {INITIAL_ORDERS_WITH_ITEMS} or id > {orders}) \
                     and total <> {PRICE} * ({quantity} where order_id = o.id)"
                ),
            ),
            (
                "what is sold is in an order",
                format!("count(*) from `{db}`.products p where sold <> ({quantity} where product = p.id)"),
            ),
            (
                "each item has its order",
                format!("count(*) from `{db}`.items where order_id not in (select id from `{db}`.orders)"),
            ),
            ("districts have taken each payment", format!("sum(takings) - {payments} from `{db}`.districts")),
            ("customers have made each payment", format!("sum(paid) - {payments} from `{db}`.customers")),
            ("tills hold each payment", format!("ifnull(sum(cash), 0) - {payments} from `{db}`.tills")),
            (
                "a sent order has one shipment",
                format!("count(*) - (select count(*) from `{db}`.shipments) from `{db}`.orders where state = 'sent'"),
            ),
        ];
        all.map(|(name, query)| Invariant::new(name, format!("select {query}"))).into()
    }

    fn new_order(&self, dice: &mut Dice) -> Request {
        let db = &self.database;
        let (district, customer) = (dice.up_to(DISTRICTS), dice.below(CUSTOMERS));
        let mut statements = vec![
            format!("update `{db}`.districts set orders = orders + 1 where id = {district}"),
            format!("insert into `{db}`.orders (customer, total, placed, note) values ({customer}, 0, now(), 'live')"),
            "set @order = last_insert_id()".into(),
        ];
        let (mut product, mut total) = (0, 0);
        for _ in 0..dice.up_to(3) {
            // In ascending order, as applications lock rows to avoid deadlocks.
            product += dice.up_to(PRODUCTS / 3);
            let quantity = dice.up_to(5);
            total += PRICE * quantity;
            statements.push(format!("update `{db}`.products set sold = sold + {quantity} where id = {product}"));
            statements.push(format!(
                "insert into `{db}`.items (order_id, product, quantity) values (@order, {product}, {quantity})"
            ));
        }
        statements.push(format!("update `{db}`.orders set total = {total} where id = @order"));
        Request::Transaction(statements)
    }

    fn pay(&self, dice: &mut Dice) -> Request {
        let db = &self.database;
        let (district, customer) = (dice.up_to(DISTRICTS), dice.below(CUSTOMERS));
        let (till, amount) = (dice.up_to(500), dice.up_to(99));
        Request::Transaction(vec![
            format!("update `{db}`.districts set takings = takings + {amount} where id = {district}"),
            format!("update `{db}`.customers set paid = paid + {amount} where id = {customer}"),
            format!("insert into `{db}`.payments (district, amount) values ({district}, {amount})"),
            format!(
                "insert into `{db}`.tills values ({till}, {amount}) on duplicate key update cash = cash + {amount}"
            ),
        ])
    }

    /// Changes nothing if the order was sent before.
    fn ship(&self, dice: &mut Dice) -> Request {
        let ship = format!("update `{}`.orders set state = 'sent' where id = @order", self.database);
        Request::Transaction(vec![self.choose_order(dice), ship])
    }

    /// The items go by cascade.
    fn cancel(&self, dice: &mut Dice) -> Request {
        let db = &self.database;
        Request::Transaction(vec![
            self.choose_order(dice),
            format!("select max(id) into @order from `{db}`.orders where id = @order and state = 'new' for update"),
            format!(
                "update `{db}`.products p join `{db}`.items i on i.product = p.id \
                 set p.sold = p.sold - i.quantity where i.order_id = @order"
            ),
            format!("delete from `{db}`.orders where id = @order"),
        ])
    }

    /// Sets `@order`, as often to a recent order as to an old one.
    fn choose_order(&self, dice: &mut Dice) -> String {
        if dice.percent(50) {
            return format!("set @order = {}", dice.up_to(self.orders));
        }
        format!("select id into @order from `{}`.orders order by id desc limit {}, 1", self.database, dice.below(100))
    }
}

impl Application for Shop {
    fn requests(&self, Cycle { dice, .. }: Cycle<'_>) -> Vec<Request> {
        let (db, id) = (&self.database, dice.up_to(self.orders));
        let read = format!("select state, total from `{db}`.orders where id = {id}");
        let write = match dice.below(100) {
            0..30 => self.new_order(dice),
            30..55 => self.pay(dice),
            55..70 => self.ship(dice),
            70..75 => self.cancel(dice),
            // A write to one table only gives Galera no other key to order it by.
            75..90 => Request::Write(format!("update `{db}`.orders set views = views + 1 where id = {id}")),
            _ => {
                let item = dice.up_to(INITIAL_ORDERS_WITH_ITEMS);
                Request::Write(format!("update `{db}`.items set is_gift = not is_gift where id = {item}"))
            }
        };
        vec![Request::Read(read), write]
    }
}

/// The tables around a filled `orders`.
fn definitions() -> Vec<String> {
    vec![
        "create table customers (id int unsigned primary key, paid int not null default 0)".into(),
        format!("insert into customers (id) select seq - 1 from seq_1_to_{CUSTOMERS}"),
        // The rows fit by construction, and a check would copy the table.
        "set foreign_key_checks = 0; \
         alter table orders add constraint orders_customer foreign key (customer) references customers (id)"
            .into(),
        "create table districts (id int primary key, orders int not null, takings bigint not null)".into(),
        format!("insert into districts select seq, 0, 0 from seq_1_to_{DISTRICTS}"),
        "create table products (id int primary key, sold int not null)".into(),
        format!("insert into products select seq, 0 from seq_1_to_{PRODUCTS}"),
        "create table items (
            id int auto_increment primary key, order_id int unsigned not null, product int not null,
            quantity int not null, is_gift bool not null default false, key (order_id), key (product),
            constraint items_order foreign key (order_id) references orders (id) on delete cascade,
            constraint items_product foreign key (product) references products (id))"
            .into(),
        format!(
            "insert into items select id, id, 1 + id % {PRODUCTS}, 1, false from orders where id <= {INITIAL_ORDERS_WITH_ITEMS}"
        ),
        format!("update orders set total = {PRICE} where id <= {INITIAL_ORDERS_WITH_ITEMS}"),
        "update products p set sold = (select count(*) from items where product = p.id)".into(),
        "create table payments (
            id int auto_increment primary key, district int not null, amount int not null,
            constraint payments_district foreign key (district) references districts (id))"
            .into(),
        "create table tills (id int primary key, cash int not null)".into(),
        "create table shipments (id int auto_increment primary key, order_id bigint unsigned not null)".into(),
        "insert into shipments (order_id) select id from orders where state = 'sent'".into(),
        "create trigger shipped after update on orders for each row
            if new.state <> old.state then insert into shipments (order_id) values (new.id); end if"
            .into(),
    ]
}
